// The cluster as every page knows it.
import { useAsk, type Cluster, type Status } from '../api'
import { useMay } from './me'
import { useView } from './view'

export const useCluster = (): Cluster | undefined => useAsk<Cluster>('v1/cluster', 5).data

export const useHasPeers = () => (useCluster()?.brokers.length ?? 1) > 1

/** The status of a cluster of several brokers, for a user who may see it. */
export function useStatus(): Status | undefined {
  const [hasPeers, may] = [useHasPeers(), useMay()]
  return useAsk<Status>(hasPeers && may('DESCRIBE') ? 'v1/cluster/status' : null, 5).data
}

/** Whether clients are affected, or soon will be. */
export const isGrave = (status: Status) => status.controller === null || status.partitions.offline + status.partitions.below_minimum > 0

/** The broker that a page about one broker shows, if the user has chosen one. */
export const useChosenBroker = (): string | undefined => useView()[0].broker
