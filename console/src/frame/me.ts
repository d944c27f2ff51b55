// The user of this page. Pages ask for rights only to leave out what would be refused: the broker decides.
import { createContext, useContext } from 'react'
import type { Me, Right } from '../api'

export const Self = createContext<Me | undefined>(undefined)
export const useMe = () => useContext(Self)

/** Whether the user has a right on the cluster. While the broker does not answer, nothing is left out. */
export function useMay(): (right: Right) => boolean {
  const me = useMe()
  return (right) => me?.may.includes(right) ?? true
}
