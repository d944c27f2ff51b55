// One group: where it is in each partition, who reads, and moving it.
import { useQueryClient } from '@tanstack/react-query'
import { Link, useNavigate, useParams } from '@tanstack/react-router'
import { useState } from 'react'
import { useTranslation } from 'react-i18next'
import { ask, useAsk, type Changed, type GroupDetails, type GroupPartition } from '../api'
import { useTell } from '../frame/toasts'
import { bytes, count, duration } from '../format'
import { Choice, Dialog } from '../parts/Dialog'
import { Icon } from '../parts/Icon'
import { usePlan } from '../parts/plan'
import { Amount, Answered, Command, Plan, Refusal, State, useLagWords } from '../parts/said'
import { Table } from '../parts/Table'
import { quoted } from './topic/values'

export function Group() {
  const { t } = useTranslation()
  const { group: name } = useParams({ strict: false }) as { group: string }
  const path = `v1/groups/${encodeURIComponent(name)}`
  const group = useAsk<GroupDetails>(path)
  const lag = useLagWords()
  const [action, act] = useState<'move' | 'delete' | { forget: string } | null>(null)
  const data = group.data
  if (group.error) return <section className="panel"><Answered error={group.error} retry={group.refetch}>{null}</Answered></section>
  const topics = [...new Set(data?.partitions.map((one) => one.topic))]
  const why = (row: GroupPartition) => (row.end === null ? t('the partition does not exist any more') : t('no committed offset that fits'))
  return (
    <div className="stack">
      <div className="head" style={{ margin: 0 }}>
        <h1 translate="no">{name}</h1>{data && <State of={data.state} />}
        <span className="muted grow">{data && [data.protocol, t('{{count}} members', { count: data.members.length }), lag(data)].filter(Boolean).join(' · ')}</span>
        {data?.may.includes('DELETE') && <button type="button" className="btn danger" onClick={() => act('delete')}>{t('Delete…')}</button>}
        {data?.may.includes('READ') && <button type="button" className="btn" onClick={() => act('move')}>{t('Move offsets…')}</button>}
      </div>
      <section className="panel">
        <Table name={t('Partitions')} rows={data?.partitions} keyOf={(row) => `${row.topic}/${row.partition}`} columns={[
          { title: t('Topic, partition'), show: (row) => <Link to="/topics/$topic" params={{ topic: row.topic }} search={{ partitions: String(row.partition), from: String(row.committed) } as never} translate="no">{row.topic}, {row.partition}</Link> },
          { title: t('Committed'), number: true, show: (row) => count(row.committed) },
          { title: t('End'), number: true, show: (row) => <Amount of={row.end} why={why(row)} /> },
          { title: t('Behind, records'), number: true, show: (row) => <Amount of={row.lag_records} why={why(row)} /> },
          { title: t('Size'), number: true, show: (row) => <Amount of={row.lag_bytes} show={bytes} why={why(row)} /> },
          { title: t('Time'), number: true, show: (row) => <Amount of={row.lag_seconds} show={duration} why={why(row)} /> },
        ]} />
      </section>
      {data && data.members.length > 0 && (
        <section className="panel"><header><h2>{t('Members')}</h2></header>
          <Table name={t('Members')} rows={data.members} keyOf={(row) => row.member} columns={[
            { title: t('Client'), show: (row) => <b className="strong" translate="no">{row.client}</b> },
            { title: t('Host'), show: (row) => <span translate="no">{row.host}</span> },
            { title: t('Member'), clip: true, show: (row) => <span className="muted" translate="no">{row.instance ?? row.member}</span> },
          ]} />
        </section>
      )}
      {topics.length > 1 && data?.may.includes('DELETE') && (
        <section className="panel"><header><h2>{t('Topics')}</h2></header>
          <Table name={t('Topics')} rows={topics} keyOf={(topic) => topic} columns={[
            { title: t('Topic'), clip: true, show: (topic) => <span translate="no">{topic}</span> },
            { title: t('Not read any more?'), show: (topic) => <button type="button" className="link" onClick={() => act({ forget: topic })}>{t('Forget…')}</button> },
          ]} />
        </section>
      )}
      {data && action === 'move' && <Move path={path} name={name} topics={topics} members={data.members.length} onClose={() => act(null)} />}
      {action === 'delete' && <Remove path={path} title={t('Delete {{name}}', { name })} name={name} command={`rapidmq group delete ${quoted(name)}`} onClose={() => act(null)} />}
      {action !== null && typeof action === 'object' && <Remove path={`${path}/topics/${encodeURIComponent(action.forget)}`} title={t('{{name}} forgets {{topic}}', { name, topic: action.forget })} name={name} isLeaving={false} onClose={() => act(null)} />}
    </div>
  )
}

function Remove({ path, title, name, command, isLeaving = true, onClose }: { path: string; title: string; name: string; command?: string; isLeaving?: boolean; onClose: () => void }) {
  const { t } = useTranslation()
  const tell = useTell()
  const client = useQueryClient()
  const navigate = useNavigate()
  const { plan, problem } = usePlan(path, 'DELETE', undefined)
  const carryOut = async () => {
    const done = await ask<Changed | null>(path, { method: 'DELETE' })
    tell(t('Done.'), done?.change)
    if (isLeaving) await navigate({ to: '/groups' })
    await client.invalidateQueries()
  }
  return (
    <Dialog title={title} action={isLeaving ? t('Delete') : t('Forget')} onClose={onClose} onDone={carryOut} isReady={plan !== null} destroys={name}>
      {problem && <Refusal problem={problem} />}
      {plan && <Plan steps={plan.plan} />}
      {command && <Command>{command}</Command>}
    </Dialog>
  )
}

type To = 'time' | 'start' | 'end' | 'offset' | 'by'

/** The place that the broker and the command line understand. */
function place(to: To, value: string): string | null {
  if (to === 'start' || to === 'end') return to
  if (!value) return null
  if (to === 'time') {
    const date = new Date(value)
    return Number.isNaN(date.getTime()) ? null : `@${date.toISOString().slice(0, 19)}`
  }
  return to === 'by' && /^\d/.test(value) ? `+${value}` : value
}

const soon = () => {
  const date = new Date(Date.now() - 3_600_000)
  return new Date(date.getTime() - date.getTimezoneOffset() * 60_000).toISOString().slice(0, 16)
}

function Move({ path, name, topics, members, onClose }: { path: string; name: string; topics: string[]; members: number; onClose: () => void }) {
  const { t } = useTranslation()
  const tell = useTell()
  const client = useQueryClient()
  const [topic, pick] = useState('')
  const [to, aim] = useState<To>('time')
  const [value, set] = useState(soon)
  const at = place(to, value)
  const body = at === null || (topics.length === 0 && !topic) ? null : { to: at, ...(topic ? { topics: [topic] } : {}) }
  const { plan, problem } = usePlan(`${path}/offsets`, 'POST', body)
  const steps = (plan?.plan ?? []).map((step) => ({ what: step.what, before: step.before as number | null, after: step.after as number }))
  const again = steps.reduce((sum, step) => sum + Math.max(0, (step.before ?? step.after) - step.after), 0)
  const skipped = steps.reduce((sum, step) => sum + Math.max(0, step.after - (step.before ?? step.after)), 0)
  const move = async () => {
    const done = await ask<Changed>(`${path}/offsets`, { method: 'POST', body })
    tell(t('Moved {{name}}.', { name }), done.change)
    await client.invalidateQueries()
  }
  const change = (next: To) => {
    aim(next)
    set(next === 'time' ? soon() : next === 'by' ? '-100' : '0')
  }
  return (
    <Dialog title={t('Move offsets of {{name}}', { name })} action={t('Move offsets')} onClose={onClose} onDone={move} isReady={plan !== null && !problem} note={t('You can undo this for 10 min.')}>
      <div className="bar wrap">
        <label className="field"><span>{t('Topic')}</span>
          {topics.length === 0
            ? <input value={topic} translate="no" onChange={(event) => pick(event.target.value)} />
            : <select value={topic} translate="no" onChange={(event) => pick(event.target.value)}><option value="">{t('all')}</option>{topics.map((one) => <option key={one}>{one}</option>)}</select>}
        </label>
        <span className="muted">{t('to')}</span>
        <Choice name={t('To')} value={to} onChange={change} all={{ time: t('Time'), start: t('Start'), end: t('End'), offset: t('Offset'), by: t('By ±') }} />
        {to !== 'start' && to !== 'end' && (
          <label className="field"><span className="unseen">{t('Place')}</span><input type={to === 'time' ? 'datetime-local' : 'text'} value={value} onChange={(event) => set(event.target.value)} /></label>
        )}
      </div>
      {plan && (
        <p className="effect">
          {again + skipped === 0 ? t('Nothing moves.') : <>{again > 0 ? <b className="strong">{t('Reads {{count, number}} records again', { count: again })}</b> : <b className="strong">{t('Reads nothing again')}</b>}{' '}
            <span className={skipped ? 'warn' : undefined}>{skipped ? t('and skips {{count, number}} that it never read.', { count: skipped }) : t('and skips none.')}</span></>}
        </p>
      )}
      {steps.length > 0 && (
        <div className="panel wide-table" style={{ maxHeight: 288, overflowY: 'auto' }}>
          <table aria-label={t('What changes')}>
            <thead><tr><th>{t('Partition')}</th><th className="n">{t('Now at')}</th><th className="n">{t('Moves to')}</th><th className="n">{t('Reads again')}</th><th className="n">{t('Skips unread')}</th></tr></thead>
            <tbody>
              {steps.map((step) => {
                const by = step.after - (step.before ?? step.after)
                return <tr key={step.what}><td translate="no">{step.what}</td><td className="n muted">{step.before === null ? '—' : count(step.before)}</td><td className="n">{count(step.after)}</td><td className="n">{by < 0 && count(-by)}</td><td className="n warn">{by > 0 && count(by)}</td></tr>
              })}
            </tbody>
            <tfoot><tr><td>{t('All {{count}}', { count: steps.length })}</td><td /><td /><td className="n">{count(again)}</td><td className="n warn">{skipped > 0 && count(skipped)}</td></tr></tfoot>
          </table>
        </div>
      )}
      {problem ? <Refusal problem={problem} /> : <p className="bar"><span className="ok"><Icon of="ok" /></span>{members === 0 && t('Nobody reads as {{name}} now.', { name })}</p>}
      {at && <Command>{`rapidmq group reset-offsets ${quoted(name)}${topic && ` --topic ${quoted(topic)}`} --to ${quoted(at)}`}</Command>}
    </Dialog>
  )
}
