// Practising failures: arm, inflict a fault, and watch the cluster notice it and recover.
import { useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import { useTranslation } from 'react-i18next'
import { ask, useAsk, type Failure, type Fault, type FaultRun, type GameDay as Game, type Status } from '../api'
import { useCluster } from '../frame/cluster'
import { useTell } from '../frame/toasts'
import { clock, decimal, duration, short, span } from '../format'
import { Standing } from '../parts/brokers'
import { Chart } from '../parts/Chart'
import { Dialog, Field } from '../parts/Dialog'
import { Icon } from '../parts/Icon'
import { usePlan } from '../parts/plan'
import { Answered, Command, Refusal } from '../parts/said'
import { Table } from '../parts/Table'
import { Brokers } from './cluster/Brokers'
import { Tile, useHistory } from './Overview'

const faults: Record<Fault, [name: string, effect: string]> = {
  pause: ['Pause a broker', 'It stands still, and its connections stay open.'],
  kill: ['Kill a broker', 'Its process ends without flushing, and starts again.'],
  cut: ['Cut links', 'It loses all other brokers, or one. Clients still reach it.'],
  slow_disk: ['Slow a disk', 'Every read and write of its records ends late.'],
}

function useWhat(): (run: FaultRun) => string {
  const { t } = useTranslation()
  return ({ fault, broker: id, peer, delay_ms: delay }) => ({
    pause: t('Pause broker {{id}}', { id }),
    kill: t('Kill broker {{id}}', { id }),
    cut: peer === null ? t('Cut off broker {{id}}', { id }) : t('Cut broker {{id}} from broker {{peer}}', { id, peer }),
    slow_disk: t('Slow the disk of broker {{id}} by {{time}}', { id, time: duration((delay ?? 0) / 1000) }),
  })[fault]
}

function Arm({ onClose }: { onClose: () => void }) {
  const { t } = useTranslation()
  const client = useQueryClient()
  const name = useCluster()?.name
  const [minutes, choose] = useState(30)
  const arm = async () => {
    await ask('v1/game-day/arm', { method: 'POST', body: { seconds: minutes * 60 } })
    await client.invalidateQueries()
  }
  return (
    <Dialog title={t('Arm the game day')} action={t('Arm')} onClose={onClose} onDone={arm} destroys={name ?? ''} note={t('Arming alone breaks nothing, and it expires.')}>
      <Field name={t('For')}>
        <select value={minutes} onChange={(event) => choose(Number(event.target.value))}>{[10, 30, 60, 240].map((one) => <option key={one} value={one}>{duration(one * 60)}</option>)}</select>
      </Field>
      <Command>{`rapidmq cluster game-day arm --for ${minutes}m`}</Command>
    </Dialog>
  )
}

function Inflict({ fault, status, onClose }: { fault: Fault; status: Status; onClose: () => void }) {
  const { t } = useTranslation()
  const client = useQueryClient()
  const ids = status.nodes.map((node) => node.id)
  const [broker, aim] = useState(ids.find((id) => id !== status.broker) ?? status.broker)
  const [other, setOther] = useState('')
  const [seconds, setSeconds] = useState(10)
  const [delay, setDelay] = useState(3000)
  const peer = other === '' || Number(other) === broker ? null : Number(other)
  const body = { fault, broker, seconds, peer, delay_ms: fault === 'slow_disk' ? delay : null }
  const { plan, problem } = usePlan('v1/game-day/faults', 'POST', body)
  const inflict = async () => {
    await ask('v1/game-day/faults', { method: 'POST', body })
    await client.invalidateQueries({ queryKey: ['ask', 'v1/game-day'] })
  }
  const options = (all: number[]) => all.map((id) => <option key={id} value={id}>{t('Broker {{id}}', { id })}{id === status.controller ? ` · ${t('controller')}` : ''}</option>)
  const flags = `${peer === null ? '' : ` --from ${peer}`}${fault === 'slow_disk' ? ` --delay ${delay}ms` : ''} --for ${seconds}s --wait`
  return (
    <Dialog title={t(faults[fault][0])} action={t('Inflict')} onClose={onClose} onDone={inflict} isReady={plan !== null} note={t('The fault ends by itself.')}>
      <p className="effect">{t(faults[fault][1])}</p>
      <div className="halves">
        <Field name={t('Broker')}><select value={broker} onChange={(event) => aim(Number(event.target.value))}>{options(ids)}</select></Field>
        <Field name={t('Length in seconds')}><input type="number" min="1" max="120" value={seconds} onChange={(event) => setSeconds(Number(event.target.value))} /></Field>
        {fault === 'cut' && (
          <Field name={t('Cut from')}><select value={peer ?? ''} onChange={(event) => setOther(event.target.value)}><option value="">{t('all brokers')}</option>{options(ids.filter((id) => id !== broker))}</select></Field>
        )}
        {fault === 'slow_disk' && <Field name={t('Delay in ms')}><input type="number" min="1" max="10000" value={delay} onChange={(event) => setDelay(Number(event.target.value))} /></Field>}
      </div>
      {broker === status.broker && <p className="warn">{t('This broker serves your console. Watch from another one.')}</p>}
      {problem && <Refusal problem={problem} />}
      <Command>{`rapidmq cluster game-day ${fault.replace('_', '-')} ${broker}${flags}`}</Command>
    </Dialog>
  )
}

/** The newest fault: its three times as figures, and on a common scale. */
function Newest({ run }: { run: FaultRun }) {
  const { t } = useTranslation()
  const what = useWhat()
  const { data, values } = useHistory(['cluster/records_in_per_second', 'cluster/partitions_below_strength', 'cluster/partitions_unavailable'], 1)
  const now = run.elapsed_seconds ?? run.seconds + (run.recovery_seconds ?? 0)
  const whole = Math.max(now, run.seconds, run.failover_seconds ?? 0, 0.001)
  const isOver = run.elapsed_seconds === null
  // A fault that nobody noticed has neither a detection nor a failover.
  const pending = isOver ? 0 : now
  const lanes: [string, string, number, number][] = [
    [t('Fault'), 'bad', 0, Math.min(now, run.seconds)],
    [t('Detection'), 'warn', 0, run.detection_seconds ?? pending],
    [t('Failover'), 'warn', 0, run.failover_seconds ?? pending],
    [t('Recovery'), '', run.seconds, run.recovery_seconds === null ? now : run.seconds + run.recovery_seconds],
  ]
  const figure = (seconds: number | null) => (seconds === null ? null : span(seconds))
  const time = { from: data?.from, step: data?.step_seconds ?? 1 }
  return (
    <section className="panel" aria-label={t('Newest fault')}>
      <header><h2>{what(run)}</h2><span className="muted">{clock(run.time)}</span><span role="status"><Standing of={run.state} /></span></header>
      <dl className="tiles below">
        <Tile name={t('Fault')} figure={span(run.seconds)}>{run.state === 'running' && t('about {{time}} left', { time: duration(Math.ceil(run.seconds - now)) })}</Tile>
        <Tile name={t('Detection')} figure={figure(run.detection_seconds)}>{isOver && run.detection_seconds === null ? t('too short or too mild to be noticed') : t('until the cluster acts')}</Tile>
        <Tile name={t('Failover')} figure={figure(run.failover_seconds)}>{t('until healthy leaders serve')}</Tile>
        <Tile name={t('Recovery')} figure={figure(run.recovery_seconds)}>{t('from the end until all is in sync')}</Tile>
      </dl>
      <div className="chart below">
        <div className="lanes" aria-hidden="true">
          {lanes.map(([name, mood, start, end]) => [
            <span key={name} className="muted">{name}</span>,
            <div key={`${name} lane`} className="lane thin">{end > start && <span className={`span ${mood}`} style={{ insetInlineStart: `${(start / whole) * 100}%`, width: `${((end - start) / whole) * 100}%` }} />}</div>,
          ])}
          <span /><div className="ticks">{[0, 1, 2, 3, 4].map((at) => <span key={at}>{duration(Math.round(whole * at * 2.5) / 10)}</span>)}</div>
        </div>
      </div>
      <div className="charts">
        <Chart title={t('Records in')} unit="/s" {...time} show={short} lines={[{ name: t('Cluster'), values: values('cluster/records_in_per_second') }]} />
        <Chart title={t('Partitions')} unit="" {...time} show={decimal} lines={[{ name: t('Below strength'), values: values('cluster/partitions_below_strength') }, { name: t('Refusing writes'), values: values('cluster/partitions_unavailable') }]} />
      </div>
    </section>
  )
}

function Runs({ runs }: { runs: FaultRun[] }) {
  const { t } = useTranslation()
  const what = useWhat()
  const time = (seconds: number | null) => (seconds === null ? '—' : duration(seconds))
  return (
    <section className="panel">
      <header><h2>{t('Recent faults')}</h2></header>
      <Table name={t('Recent faults')} rows={runs} keyOf={(run) => run.id} columns={[
        { title: t('Time'), show: (run) => clock(run.time) },
        { title: t('Fault'), clip: true, show: (run) => <>{what(run)} <span className="muted">{duration(run.seconds)} · <span translate="no">{run.by}</span></span></> },
        { title: t('State'), show: (run) => <Standing of={run.state} /> },
        { title: t('Detection'), number: true, show: (run) => time(run.detection_seconds) },
        { title: t('Failover'), number: true, show: (run) => time(run.failover_seconds) },
        { title: t('Recovery'), number: true, show: (run) => time(run.recovery_seconds) },
      ]} />
    </section>
  )
}

export function GameDay() {
  const { t } = useTranslation()
  const [tell, client] = [useTell(), useQueryClient()]
  const { data: game, error, refetch } = useAsk<Game>('v1/game-day', 0.5)
  const status = useAsk<Status>('v1/cluster/status', 1).data
  const [dialog, open] = useState<Fault | 'arm' | null>(null)
  const newest = game?.runs[0]
  const isBusy = newest !== undefined && newest.elapsed_seconds !== null
  const disarm = () => ask('v1/game-day/disarm', { method: 'POST' }).then(() => client.invalidateQueries(), (failure: Failure) => tell(failure.message))
  return (
    <div className="stack">
      <div className="head" style={{ margin: 0 }}>
        <h1>{t('Game day')}</h1>
        {game && <span className="tag"><i className={game.armed ? 'dot warn' : 'dot off'} />{game.armed_until ? t('armed until {{time}}', { time: clock(game.armed_until) }) : t('not armed')}</span>}
        <span className="muted grow">{game?.may === false ? t('Faults need the role chaos.') : t('Break one thing on purpose, and see how the cluster copes.')}</span>
        {game?.may && (game.armed || newest?.state === 'running') && <button type="button" className="btn" onClick={() => void disarm()}>{t('Disarm')}</button>}
        {game?.may && !game.armed && <button type="button" className="btn main" onClick={() => open('arm')}>{t('Arm…')}</button>}
      </div>
      <div className="cards">
        {(Object.keys(faults) as Fault[]).map((fault) => (
          <button key={fault} type="button" className="card" disabled={!game?.armed || !game.may || isBusy || !status} onClick={() => open(fault)}>
            <Icon of={fault} /><b className="strong">{t(faults[fault][0])}</b><small className="muted">{t(faults[fault][1])}</small>
          </button>
        ))}
      </div>
      <section className="panel"><Answered error={error} retry={refetch}><Brokers nodes={status?.nodes} /></Answered></section>
      {newest && <Newest run={newest} />}
      {game && newest && <Runs runs={game.runs} />}
      {dialog === 'arm' ? <Arm onClose={() => open(null)} /> : dialog && status && <Inflict fault={dialog} status={status} onClose={() => open(null)} />}
    </div>
  )
}
