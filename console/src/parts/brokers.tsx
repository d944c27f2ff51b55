// Brokers in words and signs: their states, their replicas, and the choice of one.
import { useTranslation } from 'react-i18next'
import { useCluster, useHasPeers } from '../frame/cluster'
import { useView } from '../frame/view'
import type { Topic } from '../api'
import { Unknown } from './said'

const states: Record<string, [name: string, mood: string]> = {
  active: ['active', ''], stalled: ['stalled', 'warn'], unreachable: ['unreachable', 'bad'], fenced: ['fenced', 'bad'], stopped: ['stopped', 'off'],
  removed: ['removed', 'off'], led: ['has a controller', ''], leaderless: ['has no controller', 'bad'],
  offline: ['no leader', 'bad'], below_minimum: ['below the minimum', 'bad'], damaged: ['damaged', 'warn'], under_replicated: ['lacks a replica', 'warn'],
  running: ['under way', 'bad'], recovering: ['recovering', 'warn'], recovered: ['recovered', ''], not_recovered: ['not recovered', 'bad'],
}
export const stateName = (state: string) => states[state]?.[0] ?? state
export const moodOf = (state: string) => states[state]?.[1] ?? 'warn'

/** The state of a broker, the quorum, a partition or a fault. */
export const Standing = ({ of }: { of: string }) => <span className="tag"><i className={`dot ${moodOf(of)}`} />{useTranslation().t(stateName(of))}</span>

/** The brokers of a partition. Those that are not in sync are struck through. */
export function Replicas({ all, inSync = all }: { all: number[]; inSync?: number[] }) {
  const { t } = useTranslation()
  return (
    <span className="replicas">
      {all.map((id) => (inSync.includes(id) ? <span key={id} className="tag">{id}</span> : (
        <s key={id} className="tag warn" title={t('not in sync')}>{id}<span className="unseen"> {t('not in sync')}</span></s>
      )))}
    </span>
  )
}

/** A total of a topic, which leaves out the partitions whose leader does not answer. */
export function Total({ of, children }: { of: Topic; children: string }) {
  const why = useTranslation().t('{{count}} partitions not known', { count: of.unknown_partitions })
  if (of.unknown_partitions === 0) return children
  return of.unknown_partitions === of.partitions ? <Unknown why={why} /> : <span className="warn" title={why}>≥ {children}</span>
}

/** The heading of a page about one broker. In a cluster it says which, or lets the user choose. */
export function OneBroker({ title, canChoose }: { title: string; canChoose?: boolean }) {
  const { t } = useTranslation()
  const [view, set] = useView()
  const [cluster, hasPeers] = [useCluster(), useHasPeers()]
  const own = String(cluster?.broker)
  return (
    <div className="bar wide">
      <h1>{title}</h1>
      {hasPeers && (canChoose ? (
        <label className="field"><span className="unseen">{t('Broker')}</span>
          <select value={view.broker ?? own} onChange={(event) => set({ broker: event.target.value === own ? undefined : event.target.value })}>
            {cluster?.brokers.map(({ id }) => <option key={id} value={id}>{t('Broker {{id}}', { id })}</option>)}
          </select>
        </label>
      ) : <span className="tag">{t('Broker {{id}}', { id: own })}</span>)}
    </div>
  )
}
