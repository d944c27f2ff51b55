// One queue: its records by state, its rules, and moving it.
import { useQueryClient } from '@tanstack/react-query'
import { Link, useNavigate, useParams } from '@tanstack/react-router'
import { useState, type ReactNode } from 'react'
import { useTranslation } from 'react-i18next'
import { ask, useAsk, type Changed } from '../api'
import { useTell } from '../frame/toasts'
import { count, duration, span } from '../format'
import { Choice, Dialog, Field } from '../parts/Dialog'
import { Icon } from '../parts/Icon'
import { usePlan } from '../parts/plan'
import { Answered, Command, Locked, Plan, Refusal } from '../parts/said'
import { Table } from '../parts/Table'
import { Tile } from './Overview'
import { Figure, type QueueDetails } from './queue/parts'
import { quoted } from './topic/values'

const pathOf = ({ topic, group }: { topic: string; group: string }) => `v1/queues/${encodeURIComponent(topic)}/${encodeURIComponent(group)}`
const commandOf = (verb: string, queue: QueueDetails) => `rapidmq queue ${verb} ${quoted(queue.topic)} ${quoted(queue.group)}`
const config = (queue: QueueDetails, name: string) => queue.configs?.find((one) => one.name === name)?.value ?? ''

export function Queue() {
  const { t } = useTranslation()
  const { topic, group } = useParams({ strict: false }) as { topic: string; group: string }
  const asked = useAsk<QueueDetails>(pathOf({ topic, group }), 2)
  const [action, act] = useState<'rules' | 'start' | 'delete' | null>(null)
  if (asked.error) return <section className="panel"><Answered error={asked.error} retry={asked.refetch}>{null}</Answered></section>
  const queue = asked.isPlaceholderData ? undefined : asked.data
  const figure = (value: number | undefined): [string, string] | null => (value === undefined ? null : [count(value), ''])
  const facts = queue && [t('{{count}} partitions', { count: queue.partitions.length }), queue.members?.length && t('{{count}} members', { count: queue.members.length }), queue.partitions_unknown > 0 && t('{{count}} partitions not known', { count: queue.partitions_unknown })]
  const close = () => act(null)
  return (
    <div className="stack">
      <div className="head" style={{ margin: 0 }}>
        <h1 translate="no"><Link to="/topics/$topic" params={{ topic }}>{topic}</Link> <span className="muted">/</span> {group}</h1>
        <span className="muted grow">{facts?.filter(Boolean).join(' · ')}</span>
        {queue?.may.includes('DELETE') && <button type="button" className="btn danger" onClick={() => act('delete')}>{t('Delete…')}</button>}
        {queue?.may.includes('READ') && <button type="button" className="btn" onClick={() => act('start')}>{t('Move the start…')}</button>}
      </div>
      {queue?.problems.map((problem) => <div key={problem} className="notice" role="status"><span className="warn"><Icon of="warn" /></span><span className="grow" translate="no">{problem}</span></div>)}
      <section className="panel">
        <dl className="tiles">
          <Tile name={t('Ready')} figure={figure(queue?.ready)}>{t('wait for a worker')}</Tile>
          <Tile name={t('Locked')} figure={figure(queue?.locked)}>{t('are with a worker')}</Tile>
          <Tile name={t('Backing off')} figure={figure(queue?.backing_off)}>{t('wait for their next try')}</Tile>
          <Tile name={t('Oldest')} figure={typeof queue?.oldest_seconds === 'number' ? span(queue.oldest_seconds) : null}>{t('of the unfinished records')}</Tile>
        </dl>
        <div className="below">
          <Table name={t('Partitions')} rows={queue?.partitions} keyOf={(row) => row.partition} columns={[
            { title: t('Partition'), show: (row) => <Link to="/topics/$topic" params={{ topic }} search={{ partitions: String(row.partition), from: String(row.start) } as never} translate="no">{topic}, {row.partition}</Link> },
            { title: t('Start'), number: true, show: (row) => count(row.start) },
            { title: t('End'), number: true, show: (row) => count(row.end) },
            { title: t('Ready'), number: true, show: (row) => <Figure of={row.ready} /> },
            { title: t('Locked'), number: true, show: (row) => <Figure of={row.locked} /> },
            { title: t('Backing off'), number: true, show: (row) => <Figure of={row.backing_off} /> },
            { title: t('Dead letters not written yet'), number: true, show: (row) => <Figure of={row.dead_letters_waiting} /> },
          ]} />
        </div>
      </section>
      {queue && queue.ready_by_priority.length > 0 && <Priorities queue={queue} />}
      {queue && <div className="halves"><Counters queue={queue} /><Rules queue={queue} onChange={() => act('rules')} /></div>}
      {queue?.members && queue.members.length > 0 && (
        <section className="panel"><header><h2>{t('Members')}</h2></header>
          <Table name={t('Members')} rows={queue.members} keyOf={(row) => row.member} columns={[
            { title: t('Client'), show: (row) => <b className="strong" translate="no">{row.client}</b> },
            { title: t('Host'), show: (row) => <span translate="no">{row.host}</span> },
            { title: t('Member'), clip: true, show: (row) => <span className="muted" translate="no">{row.member}</span> },
          ]} />
        </section>
      )}
      {queue && action === 'rules' && <ChangeRules queue={queue} onClose={close} />}
      {queue && action === 'start' && <Start queue={queue} onClose={close} />}
      {queue && action === 'delete' && <Delete queue={queue} onClose={close} />}
    </div>
  )
}

const Facts = ({ rows }: { rows: [string, ReactNode][] }) => <dl className="facts">{rows.map(([name, value]) => <div key={name}><dt>{name}</dt><dd>{value}</dd></div>)}</dl>

function Priorities({ queue: { ready, ready_by_priority: levels } }: { queue: QueueDetails }) {
  const { t } = useTranslation()
  const rows = levels.map((value, level): [string, ReactNode] => [t('Priority {{level}}', { level }), <Figure of={value} />]).reverse()
  const unread = levels.reduce((rest, value) => rest - value, ready)
  if (unread > 0) rows.push([t('Not read yet'), <Figure of={unread} />])
  return <section className="panel"><header><h2>{t('Ready by priority')}</h2></header><Facts rows={rows} /></section>
}

function Counters({ queue: { counters, damaged } }: { queue: QueueDetails }) {
  const { t } = useTranslation()
  const rare: [string, number, string?][] = [
    [t('Expired'), counters.expired], [t('Put back'), counters.requeued], [t('Skipped by a new start'), counters.skipped],
    [t('Lost to retention'), counters.retention_lost, 'warn'], [t('Unreadable until a repair'), damaged, 'warn'],
  ]
  return (
    <section className="panel"><header><h2>{t('What became of the records')}</h2></header>
      <Facts rows={[
        [t('Accepted'), <Figure of={counters.accepted} />], [t('Tried again'), <Figure of={counters.released} />],
        [t('Rejected'), <Figure of={counters.rejected} />], [t('Out of attempts'), <Figure of={counters.exhausted} />],
        ...rare.filter(([, value]) => value > 0).map(([name, value, mood]): [string, ReactNode] => [name, <span className={mood}>{count(value)}</span>]),
      ]} />
    </section>
  )
}

function Rules({ queue, onChange }: { queue: QueueDetails; onChange: () => void }) {
  const { t } = useTranslation()
  const seconds = (name: string) => Number(config(queue, name)) / 1000
  const letters = config(queue, 'errors.deadletterqueue.topic.name')
  const backoff = seconds('rapidmq.retry.backoff.ms')
  return (
    <section className="panel">
      <header><h2>{t('Rules')}</h2>{queue.configs && queue.may.includes('ALTER_CONFIGS') && <button type="button" className="link" onClick={onChange}>{t('Change…')}</button>}</header>
      {queue.configs === null ? <Locked needs="DESCRIBE_CONFIGS group" /> : (
        <Facts rows={[
          [t('Lock time'), duration(seconds('share.record.lock.duration.ms'))],
          [t('Attempts'), config(queue, 'share.delivery.count.limit')],
          [t('Back-off'), backoff ? t('{{first}}, doubled up to {{most}}', { first: duration(backoff), most: duration(seconds('rapidmq.retry.backoff.max.ms')) }) : <span className="muted">{t('none')}</span>],
          [t('Dead letters'), letters ? <Link className="link" to="/dead-letters/$topic" params={{ topic: letters }} search={{ source: queue.topic, group: queue.group } as never} translate="no">{letters}</Link> : <span className="muted">{t('none: what is given up is only counted')}</span>],
        ]} />
      )}
    </section>
  )
}

interface Props { queue: QueueDetails; onClose: () => void }

/** `30000` as `30s`. */
function typed(ms: string): string {
  const [unit, size] = ([['h', 3_600_000], ['m', 60_000], ['s', 1000]] as const).find(([, size]) => Number(ms) >= size && Number(ms) % size === 0) ?? ['ms', 1]
  return `${Number(ms) / size}${unit}`
}

function ChangeRules({ queue, onClose }: Props) {
  const { t } = useTranslation()
  const tell = useTell()
  const client = useQueryClient()
  const [present] = useState(() => ({
    lock: typed(config(queue, 'share.record.lock.duration.ms')), attempts: config(queue, 'share.delivery.count.limit'), backoff: typed(config(queue, 'rapidmq.retry.backoff.ms')),
    backoff_max: typed(config(queue, 'rapidmq.retry.backoff.max.ms')), dead_letters: config(queue, 'errors.deadletterqueue.topic.name'),
  }))
  type Name = keyof typeof present
  const [values, set] = useState(present)
  const changed = (Object.entries(values) as [Name, string][]).filter(([name, value]) => value !== present[name])
  const body = changed.length ? Object.fromEntries(changed.map(([name, value]) => [name, name === 'attempts' ? Number(value) : value])) : null
  const { plan, problem } = usePlan(pathOf(queue), 'PATCH', body)
  const apply = async () => {
    const done = await ask<Changed>(pathOf(queue), { method: 'PATCH', body })
    tell(t('Changed {{name}}.', { name: queue.group }), done.change)
    await client.invalidateQueries()
  }
  const field = (name: Name, title: string, hint = '') => <Field name={title}><input value={values[name]} placeholder={hint} autoComplete="off" onChange={(event) => set({ ...values, [name]: event.target.value.trim() })} /></Field>
  return (
    <Dialog title={t('Change {{name}}', { name: queue.group })} action={t('Apply')} onClose={onClose} onDone={apply} isReady={body !== null && plan !== null} note={t('You can undo this for 10 min.')}>
      <p className="muted">{t('The rules hold for every topic of this group.')}</p>
      <div className="halves">{field('lock', t('Lock time'))}{field('attempts', t('Attempts'))}{field('backoff', t('Back-off'))}{field('backoff_max', t('Longest back-off'))}</div>
      {field('dead_letters', t('Dead-letter topic'), `dlq.${queue.topic}`)}
      {problem && <Refusal problem={problem} />}
      {plan && !problem && <Plan steps={plan.plan} />}
      {body && <Command>{[commandOf('set', queue), ...changed.map(([name, value]) => `--${name.replace('_', '-')} ${quoted(value)}`)].join(' ')}</Command>}
    </Dialog>
  )
}

function Start({ queue, onClose }: Props) {
  const { t } = useTranslation()
  const tell = useTell()
  const client = useQueryClient()
  const [to, aim] = useState<'start' | 'end' | 'place' | 'group'>('place')
  const [value, set] = useState('@-1h')
  const at = to === 'start' || to === 'end' ? to : value && (to === 'group' ? `group:${value}` : value)
  const path = `${pathOf(queue)}/start`
  const { plan, problem } = usePlan(path, 'POST', at ? { at } : null)
  const move = async () => {
    await ask(path, { method: 'POST', body: { at } })
    tell(t('Moved {{name}}.', { name: queue.name }))
    await client.invalidateQueries()
  }
  return (
    <Dialog title={t('Move the start of {{name}}', { name: queue.name })} action={t('Move the start')} onClose={onClose} onDone={move} isReady={plan !== null && !problem} destroys={queue.group} note={t('There is no way back.')}>
      <div className="bar wrap">
        <Choice name={t('To')} value={to} onChange={(next) => { aim(next); set(next === 'place' ? '@-1h' : '') }} all={{ place: t('Place'), start: t('Start'), end: t('End'), group: t('Commits of a group') }} />
        {(to === 'place' || to === 'group') && <label className="field grow"><span className="unseen">{t('Value')}</span><input value={value} placeholder={to === 'place' ? '42, -10, @2026-11-20T10:00' : 'billing'} onChange={(event) => set(event.target.value.trim())} /></label>}
      </div>
      {plan && <Plan steps={plan.plan} />}
      {problem && <Refusal problem={problem} />}
      {at && <Command>{`${commandOf('start', queue)} --at ${quoted(at)}`}</Command>}
    </Dialog>
  )
}

function Delete({ queue, onClose }: Props) {
  const { t } = useTranslation()
  const tell = useTell()
  const client = useQueryClient()
  const navigate = useNavigate()
  const { plan, problem } = usePlan(pathOf(queue), 'DELETE', undefined)
  const remove = async () => {
    await ask(pathOf(queue), { method: 'DELETE' })
    tell(t('Deleted {{name}}.', { name: queue.name }))
    await navigate({ to: '/queues' })
    await client.invalidateQueries()
  }
  return (
    <Dialog title={t('Delete {{name}}', { name: queue.name })} action={t('Delete')} onClose={onClose} onDone={remove} isReady={plan !== null && !problem} destroys={queue.group} note={t('There is no way back.')}>
      {plan && <Plan steps={plan.plan} />}
      {problem && <Refusal problem={problem} />}
      <Command>{commandOf('delete', queue)}</Command>
    </Dialog>
  )
}
