// What everybody looks at first. Before the first record: how to write one.
import { Link } from '@tanstack/react-router'
import type { ReactNode } from 'react'
import { useTranslation } from 'react-i18next'
import { query, useAsk, type Group, type Health, type History, type List, type LogEvent, type Page, type Status, type Topic } from '../api'
import { isGrave, useHasPeers, useStatus } from '../frame/cluster'
import { useMay, useMe } from '../frame/me'
import { useRange } from '../frame/view'
import { bytes, clock, decimal, duration, percent, short, size, span } from '../format'
import { Chart, Spark } from '../parts/Chart'
import { Icon } from '../parts/Icon'
import { Amount, Answered, isWorrying, Locked, State, useTrend } from '../parts/said'
import { Table } from '../parts/Table'
import { First } from './First'

const series = [
  'records_in_per_second', 'bytes_in_per_second', 'bytes_out_per_second', 'append_p50_seconds', 'append_p99_seconds',
  'append_p999_seconds', 'memory_bytes', 'cache_hit_share', 'disk_free_bytes',
]

/** Values over time; a name that has none yet gives an empty list. */
export function useHistory(names: string[], seconds = 2, broker?: string): { data: History | undefined; values: (name: string) => (number | null)[] } {
  const { from } = useRange()
  const asked = names.map((name) => `&series=${encodeURIComponent(name)}`).join('')
  const { data } = useAsk<History>(names.length ? `v1/history${query({ from, broker })}${asked}` : null, seconds)
  return { data, values: (name) => data?.series[name] ?? [] }
}

/** The newest value; the last seconds may not be there yet. */
export const newest = (values: (number | null)[]) => values.slice(-12).findLast((value) => value !== null) ?? null

export function Tile({ name, figure, children }: { name: string; figure: [string, string] | null; children?: ReactNode }) {
  return <div className="tile"><dt>{name}</dt><dd>{figure?.[0] ?? '—'}{figure && <small>{figure[1]}</small>}</dd><dd className="more">{children}</dd></div>
}

export function Traffic() {
  const { t } = useTranslation()
  const hasPeers = useHasPeers()
  const scope = hasPeers ? 'cluster/' : ''
  const history = useHistory(series.map((name) => scope + name))
  const [data, values] = [history.data, (name: string) => history.values(scope + name)]
  const figure = <T,>(name: string, show: (value: number) => T) => {
    const value = newest(values(name))
    return value === null ? null : show(value)
  }
  const worst = Math.max(0, ...values('append_p999_seconds').map((value) => value ?? 0))
  const hits = newest(values('cache_hit_share'))
  const step = data?.step_seconds ?? 1
  const mega = (names: [string, string][]) => names.map(([name, key]) => ({ name, values: values(key).map((value) => value === null ? null : value / 1e6) }))
  const milli = (names: [string, string][]) => names.map(([name, key]) => ({ name, values: values(key).map((value) => value === null ? null : value * 1e3) }))
  return (
    <section className="panel" aria-label={t('Traffic')}>
      <dl className="tiles">
        <Tile name={t('Records in')} figure={figure('records_in_per_second', (value) => [short(Math.round(value)), '/s'])}>{t('{{size}}/s', { size: bytes(newest(values('bytes_in_per_second')) ?? 0) })}</Tile>
        <Tile name={t('Bytes out')} figure={figure('bytes_out_per_second', (value) => { const [number, unit] = size(value); return [number, `${unit}/s`] })}>{hits !== null && t('{{share}} of reads from memory', { share: percent(hits) })}</Tile>
        <Tile name={t('Durable append, p99')} figure={figure('append_p99_seconds', span)}>{worst > 0 && t('worst {{time}}', { time: duration(worst) })}</Tile>
        <Tile name={t('Memory')} figure={figure('memory_bytes', size)}>{hasPeers && t('all brokers')}</Tile>
        <Tile name={t('Disk, free')} figure={figure('disk_free_bytes', size)}>{hasPeers && t('on the fullest broker')}</Tile>
      </dl>
      <div className="charts">
        <Chart title={t('Traffic')} unit={t('MB/s')} from={data?.from} step={step} show={decimal} lines={mega([[t('in'), 'bytes_in_per_second'], [t('out'), 'bytes_out_per_second']])} />
        <Chart title={t('Durable appends')} unit={t('ms, log scale')} from={data?.from} step={step} show={decimal} log lines={milli([['p50', 'append_p50_seconds'], ['p99', 'append_p99_seconds'], ['p99.9', 'append_p999_seconds']])} />
      </div>
    </section>
  )
}

function Warnings() {
  const health = useAsk<Health>('health/ready', 5).data
  return health?.checks.filter((check) => !check.ok).map((check) => (
    <div className="notice" role="status" key={check.check}>
      <span className="warn"><Icon of="warn" /></span>
      <span className="grow" translate="no"><b className="strong">{check.found}</b> <span className="muted">{check.fix}</span></span>
    </div>
  ))
}

/** The problems of the cluster, each with its remedy. */
export function Problems({ status }: { status: Status | undefined }) {
  const mood = status && isGrave(status) ? 'bad' : 'warn'
  return status?.problems.map((problem, at) => (
    <div className={at === 0 ? `notice ${mood === 'bad' ? mood : ''}` : 'notice'} role="status" key={problem.fix + at}>
      <span className={at === 0 ? mood : 'warn'}><Icon of={at === 0 ? mood : 'warn'} /></span>
      <span className="grow" translate="no"><b className="strong">{problem.what}</b> <span className="muted">{problem.fix}</span></span>
    </div>
  ))
}

function Behind() {
  const { t } = useTranslation()
  const trend = useTrend()
  const groups = useAsk<Page<Group>>(`v1/groups${query({ sort: '-lag_records', limit: 5 })}`)
  const rows = groups.data?.items.filter((group) => group.lag_records !== 0)
  const { values } = useHistory((rows ?? []).map((group) => `groups/${group.name}/lag_records`), 5)
  return (
    <section className="panel">
      <header><h2>{t('Groups that need attention')}</h2><Link className="link" to="/groups">{t('All {{count}} groups', { count: groups.data?.of ?? 0 })}</Link></header>
      <Answered error={groups.error} retry={groups.refetch}>
        {rows?.length === 0 ? <p className="pad muted">{groups.data?.of ? t('Every group has read everything.') : t('No consumer has committed an offset yet.')}</p> : (
          <Table name={t('Groups that need attention')} rows={rows} keyOf={(group) => group.name} columns={[
            { title: t('Group'), show: (group) => <Link to="/groups/$group" params={{ group: group.name }} translate="no">{group.name}</Link> },
            { title: t('State'), show: (group) => <State of={group.state} /> },
            { title: t('Topic'), show: (group) => <span translate="no">{group.topic}</span> },
            { title: t('Behind, records'), number: true, show: (group) => <Amount of={group.lag_records} /> },
            { title: t('Time'), number: true, show: (group) => <Amount of={group.lag_seconds} show={duration} /> },
            { title: t('Over time'), show: (group) => <Spark values={values(`groups/${group.name}/lag_records`)} mood={isWorrying(group) ? 'warn' : ''} /> },
            { title: t('Trend'), show: (group) => <span className={isWorrying(group) ? 'warn' : undefined}>{trend(group)}</span> },
          ]} />
        )}
      </Answered>
    </section>
  )
}

function Busiest() {
  const { t } = useTranslation()
  const topics = useAsk<Page<Topic>>(`v1/topics${query({ sort: '-bytes_in_per_second', limit: 5 })}`)
  const { values } = useHistory((topics.data?.items ?? []).map((topic) => `topics/${topic.name}/bytes_in_per_second`), 5)
  return (
    <section className="panel">
      <header><h2>{t('Busiest topics')}</h2><Link className="link" to="/topics">{t('All {{count}} topics', { count: topics.data?.of ?? 0 })}</Link></header>
      <Answered error={topics.error} retry={topics.refetch}>
        <Table name={t('Busiest topics')} rows={topics.data?.items} keyOf={(topic) => topic.name} columns={[
          { title: t('Topic'), clip: true, show: (topic) => <Link to="/topics/$topic" params={{ topic: topic.name }} translate="no">{topic.name}</Link> },
          { title: t('Records/s'), number: true, show: (topic) => <Amount of={topic.records_in_per_second} /> },
          { title: t('In'), number: true, show: (topic) => <Amount of={topic.bytes_in_per_second} show={(rate) => t('{{size}}/s', { size: bytes(rate) })} /> },
          { title: t('Out'), number: true, show: (topic) => <Amount of={topic.bytes_out_per_second} show={(rate) => t('{{size}}/s', { size: bytes(rate) })} /> },
          { title: t('Over time'), show: (topic) => <Spark values={values(`topics/${topic.name}/bytes_in_per_second`)} /> },
        ]} />
      </Answered>
    </section>
  )
}

function News() {
  const { t } = useTranslation()
  const events = useAsk<List<LogEvent>>('v1/events?level=info')
  return (
    <section className="panel">
      <header><h2>{t('Newest events')}</h2><Link className="link" to="/events">{t('All events')}</Link></header>
      <Answered error={events.error} retry={events.refetch}>
        <Table name={t('Newest events')} rows={events.data?.items.slice(-5).reverse()} keyOf={(event) => event.time + event.message} columns={[
          { title: t('Time'), show: (event) => clock(event.time) },
          { title: t('What happened'), clip: true, show: (event) => <span translate="no" className={event.level === 'info' ? undefined : 'warn'}>{event.message}</span> },
        ]} />
      </Answered>
    </section>
  )
}

export function Overview() {
  const topics = useAsk<Page<Topic>>('v1/topics?limit=1&sort=-records')
  const may = useMay()
  const status = useStatus()
  // The first steps are commands without a login. A topic whose leaders do not answer may have records.
  const isNew = !useMe()?.user && topics.data && !topics.data.items.some((topic) => topic.records > 0 || topic.unknown_partitions > 0)
  return (
    <div className="stack">
      <h1 className="unseen">{useTranslation().t('Overview')}</h1>
      <Warnings />
      <Problems status={status} />
      {isNew ? <First /> : topics.data?.of === 0 && !may('DESCRIBE') ? <section className="panel"><Locked /></section> : (
        <>{may('DESCRIBE') && <Traffic />}<Behind />{may('ALTER') ? <div className="halves"><Busiest /><News /></div> : <Busiest />}</>
      )}
    </div>
  )
}

