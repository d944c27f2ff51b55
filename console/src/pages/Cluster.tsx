// The brokers, the quorum and the replicas: now, and over time.
import { Link } from '@tanstack/react-router'
import { useTranslation } from 'react-i18next'
import { useAsk, type List, type Status, type Turn } from '../api'
import { bytes, clock, count, decimal, duration, short } from '../format'
import { Replicas, Standing } from '../parts/brokers'
import { Chart } from '../parts/Chart'
import { Amount, Answered, Command } from '../parts/said'
import { Table } from '../parts/Table'
import { Brokers } from './cluster/Brokers'
import { Timeline } from './cluster/Timeline'
import { Problems, Tile, useHistory } from './Overview'

/** Rows of a list that may have a thousand. */
const shownMax = 8

const reasons: Record<string, string> = {
  down: 'its broker is down', diverged: 'it has diverged from its leader', disk_full: 'the disk is full', leader_unreachable: 'it does not reach its leader',
  disk_slow: 'its disk is too slow', throttled: 'it is throttled', catching_up: 'it is catching up',
}

const weakCount = ({ partitions }: Status) => partitions.offline + partitions.below_minimum + partitions.damaged + partitions.under_replicated

const Partition = ({ of }: { of: { topic: string; partition: number } }) => (
  <Link to="/topics/$topic" params={{ topic: of.topic }} search={{ tab: 'partitions' } as never} translate="no">{of.topic}/{of.partition}</Link>
)

function Summary({ status }: { status: Status | undefined }) {
  const { t } = useTranslation()
  const active = status?.nodes.filter((node) => node.state === 'active').length ?? 0
  const refusing = status ? status.partitions.offline + status.partitions.below_minimum : 0
  const left = status?.moves.seconds_left
  return (
    <dl className="tiles">
      <Tile name={t('Active brokers')} figure={status ? [count(active), `/ ${count(status.nodes.length)}`] : null} />
      <Tile name={t('Controller')} figure={status && status.controller !== null ? [t('Broker {{id}}', { id: status.controller }), ''] : null}>{status && t('voters: {{list}}', { list: status.voters.join(', ') })}</Tile>
      <Tile name={t('Partitions')} figure={status ? [count(status.partitions.total), ''] : null}>{Boolean(status?.partitions.not_preferred) && t('leader displaced: {{number}}', { number: status?.partitions.not_preferred })}</Tile>
      <Tile name={t('Below strength')} figure={status ? [count(weakCount(status)), ''] : null}>{refusing > 0 && <span className="bad">{t('refusing writes: {{number}}', { number: refusing })}</span>}</Tile>
      <Tile name={t('Moves')} figure={status ? [count(status.moves.partitions), ''] : null}>{typeof left === 'number' && t('about {{time}} left', { time: duration(left) })}</Tile>
    </dl>
  )
}

function Weak({ status }: { status: Status }) {
  const { t } = useTranslation()
  const rows = status.below_strength.slice(0, shownMax)
  return (
    <section className="panel">
      <header><h2>{t('Partitions below strength')}</h2><span className="muted">{count(rows.length)} / {count(weakCount(status))}</span></header>
      <Table name={t('Partitions below strength')} rows={rows} keyOf={(row) => `${row.topic}/${row.partition}`} columns={[
        { title: t('Partition'), show: (row) => <Partition of={row} /> },
        { title: t('State'), show: (row) => <Standing of={row.state} /> },
        { title: t('Leader'), number: true, show: (row) => row.leader ?? '—' },
        { title: t('Replicas'), show: (row) => <Replicas all={row.replicas} inSync={row.in_sync} /> },
        { title: t('Why a replica is not in sync'), clip: true, show: (row) => row.behind.map((one) => `${one.broker}: ${t(reasons[one.reason ?? ''] ?? 'unknown')}`).join(' · ') },
      ]} />
    </section>
  )
}

function Moves({ moves }: { moves: Status['moves'] }) {
  const { t } = useTranslation()
  const rows = moves.items.slice(0, shownMax)
  const left = [moves.bytes_left !== null && t('{{size}} to copy', { size: bytes(moves.bytes_left) }), moves.seconds_left !== null && t('about {{time}} left', { time: duration(moves.seconds_left) })]
  return (
    <section className="panel">
      <header><h2>{t('Moves')}</h2><span className="muted">{[...left, `${count(rows.length)} / ${count(moves.partitions)}`].filter(Boolean).join(' · ')}</span></header>
      <Table name={t('Moves')} rows={rows} keyOf={(row) => `${row.topic}/${row.partition}`} columns={[
        { title: t('Partition'), show: (row) => <Partition of={row} /> },
        { title: t('Now'), show: (row) => <Replicas all={row.from} /> },
        { title: t('Then'), show: (row) => <Replicas all={row.to} /> },
        { title: t('Waits for'), show: (row) => <Replicas all={row.waits_for} /> },
        { title: t('Throttle'), number: true, show: (row) => (row.throttle === null ? '—' : <Amount of={row.throttle} show={(rate) => t('{{size}}/s', { size: bytes(rate) })} />) },
      ]} />
    </section>
  )
}

function Past({ ids, turns }: { ids: number[]; turns: Turn[] }) {
  const { t } = useTranslation()
  const series = ids.flatMap((id) => ['leaders', 'lag_records', 'bytes_in_per_second'].map((name) => `brokers/${id}/${name}`))
  const { data, values } = useHistory([...series, 'cluster/partitions_below_strength', 'cluster/partitions_unavailable'])
  const lines = (name: string, unit = 1) => ids.map((id) => ({ name: t('Broker {{id}}', { id }), values: values(`brokers/${id}/${name}`).map((value) => (value === null ? null : value / unit)) }))
  const time = { from: data?.from, step: data?.step_seconds ?? 1 }
  return (
    <section className="panel" aria-label={t('Over time')}>
      <Timeline turns={turns} />
      <div className="charts">
        <Chart title={t('Leaders')} unit="" {...time} show={decimal} lines={lines('leaders')} />
        <Chart title={t('Traffic')} unit={t('MB/s')} {...time} show={decimal} lines={lines('bytes_in_per_second', 1e6)} />
      </div>
      <div className="charts">
        <Chart title={t('Partitions')} unit="" {...time} show={decimal} lines={[{ name: t('Below strength'), values: values('cluster/partitions_below_strength') }, { name: t('Refusing writes'), values: values('cluster/partitions_unavailable') }]} />
        <Chart title={t('Behind, records')} unit="" {...time} show={(value) => (value < 10 ? decimal(value) : short(value))} lines={lines('lag_records')} />
      </div>
    </section>
  )
}

function Changes({ turns }: { turns: Turn[] | undefined }) {
  const { t } = useTranslation()
  const rows = turns?.map((turn, at) => ({ ...turn, at })).slice(-shownMax).reverse()
  const quorum = (turn: Turn) => [typeof turn.controller === 'number' && t('Controller {{id}}', { id: turn.controller }), turn.voters && t('voters: {{list}}', { list: turn.voters.join(', ') })]
  return (
    <section className="panel">
      <header><h2>{t('Changes of state')}</h2></header>
      <Table name={t('Changes of state')} rows={rows} keyOf={(turn) => turn.at} columns={[
        { title: t('Time'), show: (turn) => clock(turn.time, true) },
        { title: t('What'), show: (turn) => (turn.broker === null ? t('Quorum') : t('Broker {{id}}', { id: turn.broker })) },
        { title: t('State'), clip: true, show: (turn) => <span className="bar"><Standing of={turn.state} /><span className="muted">{quorum(turn).filter(Boolean).join(' · ')}</span></span> },
      ]} />
    </section>
  )
}

export function Cluster() {
  const { t } = useTranslation()
  const { data: status, error, refetch } = useAsk<Status>('v1/cluster/status', 2)
  const turns = useAsk<List<Turn>>('v1/cluster/timeline', 2).data?.items
  return (
    <div className="stack">
      <div className="head" style={{ margin: 0 }}>
        <h1>{t('Cluster')}</h1>
        <span className="muted grow">{status && t('as broker {{id}} sees it', { id: status.broker })}</span>
      </div>
      <Problems status={status} />
      <section className="panel">
        <Answered error={error} retry={refetch}><Summary status={status} /><div className="below"><Brokers nodes={status?.nodes} /></div></Answered>
      </section>
      {status && status.below_strength.length > 0 && <Weak status={status} />}
      {status && status.moves.items.length > 0 && <Moves moves={status.moves} />}
      {status?.nodes.length === 1 ? (
        <section className="panel pad stack"><p className="muted">{t('With three brokers, any one of them may fail. This invites the next:')}</p><Command>rapidmq cluster invite</Command></section>
      ) : status && <><Past ids={status.nodes.slice(0, 6).map((node) => node.id)} turns={turns ?? []} /><Changes turns={turns} /></>}
    </div>
  )
}
