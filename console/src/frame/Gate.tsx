// The login page, or the console.
import { useEffect, useState, type ReactNode } from 'react'
import { logins, useAsk, type Me } from '../api'
import { Login } from '../pages/Login'
import { Self } from './me'

export function Gate({ children }: { children: ReactNode }) {
  // Only a reload leads back in, so one user never sees what was loaded for another.
  const [isOut, setOut] = useState(false)
  const me = useAsk<Me>(isOut ? null : 'v1/me')
  useEffect(() => {
    const leave = () => setOut(true)
    logins.addEventListener('missing', leave)
    return () => logins.removeEventListener('missing', leave)
  }, [])
  if (isOut) return <Login hasEnded={me.data !== undefined} />
  return me.isFetched && <Self value={me.data}>{children}</Self>
}
