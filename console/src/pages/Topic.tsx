// One topic: messages, delayed records, partitions, consumers, configuration.
import { useQueryClient } from '@tanstack/react-query'
import { Link, useNavigate, useParams } from '@tanstack/react-router'
import { useState } from 'react'
import { useTranslation } from 'react-i18next'
import { ask, useAsk, type Changed, type Config, type Entry, type List, type Partition, type Right, type Topic as Row } from '../api'
import { useHasPeers } from '../frame/cluster'
import { useTell } from '../frame/toasts'
import { useView } from '../frame/view'
import { ago, bytes, duration, percent, short } from '../format'
import { Replicas } from '../parts/brokers'
import { Dialog, Field } from '../parts/Dialog'
import { usePlan } from '../parts/plan'
import { Amount, Answered, Command, Locked, Plan, Refusal } from '../parts/said'
import { Settings } from '../parts/Settings'
import { Table } from '../parts/Table'
import { GroupsTable } from './Groups'
import { Delayed } from './topic/Delayed'
import { Messages } from './topic/Messages'
import { Shows } from './topic/Shows'
import { quoted } from './topic/values'
import { Write } from './topic/Write'

const tabs = { messages: 'Messages', delayed: 'Delayed', partitions: 'Partitions', consumers: 'Consumers', configuration: 'Configuration' }

export function Topic() {
  const { t } = useTranslation()
  const { topic: name } = useParams({ strict: false }) as { topic: string }
  const [view] = useView()
  const path = `v1/topics/${encodeURIComponent(name)}`
  const topic = useAsk<Row>(path)
  const may = (right: Right) => topic.data?.name === name && Boolean(topic.data.may?.includes(right))
  const configs = useAsk<List<Config>>(may('DESCRIBE_CONFIGS') ? `${path}/configs` : null, 30)
  const [written, write] = useState<Entry | null | undefined>(undefined)
  const [turn, next] = useState(0)
  const [isDeleting, remove] = useState(false)
  const tab = (view.tab ?? 'messages') as keyof typeof tabs
  const retention = Number(configs.data?.items.find((config) => config.name === 'retention.ms')?.value ?? 0)
  const row = topic.data
  const locked = (right: Right) => row?.name === name && !may(right) && <section className="panel"><Locked needs={`${right} topic`} /></section>
  const facts = row && [
    t('{{count}} partitions', { count: row.partitions }), !row.view && t('{{count, number}} records', { count: row.records }), !row.view && bytes(row.size_bytes),
    row.unknown_partitions > 0 && t('{{count}} partitions not known', { count: row.unknown_partitions }),
    row.records_in_per_second !== null && `${short(row.records_in_per_second)}/s`,
    retention > 0 ? t('keeps {{time}}', { time: duration(retention / 1000) }) : retention < 0 && t('keeps everything'),
  ].filter(Boolean).join(' · ')
  if (topic.error) return <section className="panel"><Answered error={topic.error} retry={topic.refetch}>{null}</Answered></section>
  return (
    <>
      <div className="head" style={{ marginBlockEnd: 4 }}>
        <h1 translate="no">{name}</h1><span className="muted grow">{facts}</span>
        {may('DELETE') && <button type="button" className="btn danger" onClick={() => remove(true)}>{t('Delete…')}</button>}
        {may('WRITE') && !row?.view && <button type="button" className="btn" onClick={() => write(null)}>{t('Write a record…')}</button>}
      </div>
      {row?.view && <Shows view={row.view} />}
      <nav className="tabs" aria-label={t('Parts of the topic')}>
        {Object.entries(tabs).filter(([key]) => !row?.view || key !== 'delayed').map(([key, title]) => (
          <Link key={key} to="/topics/$topic" params={{ topic: name }} search={(key === 'messages' ? {} : { tab: key }) as never} activeOptions={{ exact: true, includeSearch: true }} aria-current={key === tab ? 'page' : undefined}>{t(title)}</Link>
        ))}
      </nav>
      {row && tab === 'messages' && (locked('READ') || <Messages key={name} topic={row} turn={turn} onWrite={write} />)}
      {row && tab === 'delayed' && (locked('READ') || <Delayed key={name} name={name} may={may} />)}
      {tab === 'partitions' && <Partitions may={(right) => !row?.view && may(right)} path={path} name={name} />}
      {tab === 'consumers' && <GroupsTable topic={name} />}
      {tab === 'configuration' && (locked('DESCRIBE_CONFIGS') ||
        <Settings configs={configs.data?.items} error={configs.error} retry={configs.refetch} change={{
          isAllowed: may('ALTER_CONFIGS'), path, wrap: (values) => ({ configs: values }),
          command: (key, value) => (value === null ? `rapidmq topic alter ${quoted(name)} --unset ${key}` : `rapidmq topic alter ${quoted(name)} --set ${quoted(`${key}=${value}`)}`),
        }} />
      )}
      {written !== undefined && <Write topic={name} again={written} onWritten={() => next(turn + 1)} onClose={() => write(undefined)} />}
      {isDeleting && <Delete path={path} name={name} onClose={() => remove(false)} />}
    </>
  )
}

function Delete({ path, name, onClose }: { path: string; name: string; onClose: () => void }) {
  const { t } = useTranslation()
  const tell = useTell()
  const client = useQueryClient()
  const navigate = useNavigate()
  const { plan, problem } = usePlan(path, 'DELETE', undefined)
  const carryOut = async () => {
    await ask(path, { method: 'DELETE' })
    tell(t('Deleted {{name}}.', { name }))
    await navigate({ to: '/topics' })
    await client.invalidateQueries()
  }
  return (
    <Dialog title={t('Delete {{name}}', { name })} action={t('Delete')} onClose={onClose} onDone={carryOut} isReady={plan !== null} destroys={name} note={t('There is no way back.')}>
      {problem && <Refusal problem={problem} />}
      {plan && <p className="effect" translate="no"><b className="strong">{plan.plan[0]?.effect}</b></p>}
      <Command>{`rapidmq topic delete ${quoted(name)}`}</Command>
    </Dialog>
  )
}

function Partitions({ may, path, name }: { may: (right: Right) => boolean; path: string; name: string }) {
  const { t } = useTranslation()
  const partitions = useAsk<List<Partition>>(`${path}/partitions`)
  const replicas = useHasPeers() ? [{ title: t('Replicas'), show: (row: Partition) => <Replicas all={row.replicas} inSync={row.in_sync} /> }] : []
  const [action, act] = useState<'add' | 'purge' | null>(null)
  const rows = partitions.data?.items
  const whole = Math.max(1, (rows ?? []).reduce((sum, row) => sum + (row.size_bytes ?? 0), 0))
  return (
    <section className="panel">
      <header><h2>{t('{{count}} partitions', { count: rows?.length ?? 0 })}</h2>
        {may('ALTER') && <button type="button" className="btn" onClick={() => act('add')}>{t('Add partitions…')}</button>}
        {may('DELETE') && <button type="button" className="btn danger" onClick={() => act('purge')}>{t('Remove records…')}</button>}
      </header>
      <Answered error={partitions.error} retry={partitions.refetch}>
        <Table name={t('Partitions')} rows={rows} keyOf={(row) => row.partition} columns={[
          { title: t('Partition'), number: true, show: (row) => <Link to="/topics/$topic" params={{ topic: name }} search={{ partitions: String(row.partition) } as never}>{row.partition}</Link> },
          { title: t('Core'), number: true, show: (row) => <Amount of={row.core} /> },
          { title: t('Leader'), number: true, show: (row) => <Amount of={row.leader} /> },
          ...replicas,
          { title: t('First offset'), number: true, show: (row) => <Amount of={row.start} /> },
          { title: t('Next offset'), number: true, show: (row) => <Amount of={row.end} /> },
          { title: t('Records'), number: true, show: (row) => <Amount of={row.end === null || row.start === null ? null : row.end - row.start} /> },
          { title: t('Size'), number: true, show: (row) => <Amount of={row.size_bytes} show={bytes} /> },
          { title: t('Share'), show: (row) => <span className="bar"><progress className="meter" style={{ width: 88 }} max={whole} value={row.size_bytes ?? 0} aria-label={t('Share')} /><small className="muted">{percent((row.size_bytes ?? 0) / whole)}</small></span> },
          { title: t('Newest'), number: true, show: (row) => (row.end === null ? <Amount of={null} /> : ago(row.newest)) },
        ]} />
      </Answered>
      {action === 'add' && <Add path={path} name={name} present={rows?.length ?? 1} onClose={() => act(null)} />}
      {action === 'purge' && <Purge path={path} name={name} onClose={() => act(null)} />}
    </section>
  )
}

function Add({ path, name, present, onClose }: { path: string; name: string; present: number; onClose: () => void }) {
  const { t } = useTranslation()
  const tell = useTell()
  const client = useQueryClient()
  const [wanted, want] = useState(present * 2)
  const body = { partitions: wanted }
  const { plan, problem } = usePlan(path, 'PATCH', wanted > present ? body : null)
  const add = async () => {
    await ask(path, { method: 'PATCH', body })
    tell(t('{{name}} has {{count}} partitions now.', { name, count: wanted }))
    await client.invalidateQueries()
  }
  return (
    <Dialog title={t('Add partitions to {{name}}', { name })} action={t('Add')} onClose={onClose} onDone={add} isReady={plan !== null && !problem} note={t('There is no way back.')}>
      <Field name={t('Partitions in all')}><input type="number" autoFocus min={present + 1} value={wanted} onChange={(event) => want(Number(event.target.value))} /></Field>
      {problem && <Refusal problem={problem} />}
      {plan && <Plan steps={plan.plan} />}
      <Command>{`rapidmq topic alter ${quoted(name)} --partitions ${wanted}`}</Command>
    </Dialog>
  )
}

function Purge({ path, name, onClose }: { path: string; name: string; onClose: () => void }) {
  const { t } = useTranslation()
  const tell = useTell()
  const client = useQueryClient()
  const [before, until] = useState('end')
  const body = { before }
  const { plan, problem } = usePlan(`${path}/purge`, 'POST', before.trim() ? body : null)
  const lost = plan?.plan.reduce((sum, step) => sum + Number(step.after) - Number(step.before), 0) ?? 0
  const purge = async () => {
    const done = await ask<Changed>(`${path}/purge`, { method: 'POST', body })
    tell(t('Records of {{name}} go in 10 min.', { name }), done.change)
    await client.invalidateQueries()
  }
  return (
    <Dialog title={t('Remove records of {{name}}', { name })} action={t('Remove')} onClose={onClose} onDone={purge} isReady={plan !== null && !problem} destroys={name} note={t('It happens in 10 min. Until then you can undo it.')}>
      <Field name={t('Before')} help={t('end, an offset, -10 (before the end), @-2h or @2026-11-20T10:00')}><input autoFocus value={before} autoComplete="off" onChange={(event) => until(event.target.value)} /></Field>
      {problem && <Refusal problem={problem} />}
      {plan && !problem && <><p className="effect warn">{t('Removes {{count, number}} records for good.', { count: lost })}</p><Plan steps={plan.plan} /></>}
    </Dialog>
  )
}

