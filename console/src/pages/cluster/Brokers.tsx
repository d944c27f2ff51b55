// The brokers of a cluster, one row each.
import { Link } from '@tanstack/react-router'
import { useTranslation } from 'react-i18next'
import type { Node } from '../../api'
import { bytes, clock, count, duration } from '../../format'
import { Standing } from '../../parts/brokers'
import { Amount, Unknown } from '../../parts/said'
import { Table } from '../../parts/Table'

function Disk({ node: { disk_used_bytes: used, disk_free_bytes: free } }: { node: Node }) {
  const { t } = useTranslation()
  if (used === null || free === null) return <Unknown why={t('the broker does not answer')} />
  return (
    <span className="bar">
      <progress className={free < 0.1 * (used + free) ? 'meter warn' : 'meter'} style={{ width: 56 }} max={used + free} value={used} aria-label={t('Disk')} />
      <small className="muted">{t('{{used}} used, {{free}} free', { used: bytes(used), free: bytes(free) })}</small>
    </span>
  )
}

export function Brokers({ nodes }: { nodes: Node[] | undefined }) {
  const { t } = useTranslation()
  const age = (since: string) => duration(Math.max(0, Math.round((Date.now() - Date.parse(since)) / 1000)))
  return (
    <Table name={t('Brokers')} rows={nodes} keyOf={(node) => node.id} columns={[
      { title: t('Broker'), show: (node) => <Link to="/cores" search={{ broker: String(node.id) } as never}>{t('Broker {{id}}', { id: node.id })}</Link> },
      { title: t('Address'), show: (node) => <span className="muted" translate="no">{node.host}:{node.port}{node.rack && ` · ${node.rack}`}</span> },
      { title: t('State'), show: (node) => <span className="bar"><Standing of={node.state} />{node.duty !== 'serving' && <span className="tag">{t(node.duty)}</span>}</span> },
      { title: t('For'), number: true, show: (node) => (node.since ? <span title={clock(node.since)}>{age(node.since)}</span> : <Unknown why="" />) },
      { title: t('Role'), show: (node) => <span className={node.role === 'controller' ? 'strong' : undefined}>{t(node.role)}</span> },
      { title: t('Leaders'), number: true, show: (node) => count(node.leaders) },
      { title: t('In sync'), number: true, show: (node) => <span className={node.in_sync < node.replicas ? 'warn' : undefined}>{count(node.in_sync)} / {count(node.replicas)}</span> },
      { title: t('Behind, records'), number: true, show: (node) => <Amount of={node.lag} /> },
      { title: t('Disk'), show: (node) => <Disk node={node} /> },
    ]} />
  )
}
