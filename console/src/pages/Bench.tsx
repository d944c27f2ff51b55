// Measuring this broker: one load, every mix of loads, and what follows from them.
import { useQueryClient } from '@tanstack/react-query'
import { Link } from '@tanstack/react-router'
import { useState, type FormEvent } from 'react'
import { useTranslation } from 'react-i18next'
import { ask, query, useAsk, type Benchmark, type Failure, type List, type Load, type Measured, type MeasuredLoad, type Problem, type Scale } from '../api'
import { OneBroker } from '../parts/brokers'
import { useMay } from '../frame/me'
import { useView } from '../frame/view'
import { bytes, clock, count, decimal, duration, percent, short } from '../format'
import { home } from '../home'
import { Choice, Field } from '../parts/Dialog'
import { Answered, Refusal } from '../parts/said'
import { Table } from '../parts/Table'
import { useHistory } from './Overview'

const tabs = { runs: 'Runs', scale: 'Scale', report: 'Report' }
const patterns = ['steady', 'pipeline', 'batches', 'delivery', 'fan-out'] as const
const numbers = (text: string) => text.split(/[\s,;]+/).filter(Boolean).map(Number)
/** A broker that is busier than this has no room for a bad day. */
const room = 0.6

export function Bench() {
  const { t } = useTranslation()
  const [view] = useView()
  const tab = view.tab ?? 'runs'
  const runs = useAsk<List<Benchmark>>('v1/benchmarks', 1)
  const items = runs.data?.items
  const chosen = items?.find((run) => String(run.id) === view.run) ?? (tab === 'runs' ? items?.[0] : items?.find((run) => run.loads > 1))
  return (
    <>
      <div className="head" style={{ marginBlockEnd: 4 }}><OneBroker title={t('Bench')} /></div>
      <nav className="tabs" aria-label={t('Parts of the page')}>
        {Object.entries(tabs).map(([key, title]) => (
          <Link key={key} to="/bench" search={(key === 'runs' ? {} : { tab: key }) as never} activeOptions={{ exact: true, includeSearch: true }} aria-current={key === tab ? 'page' : undefined}>{t(title)}</Link>
        ))}
      </nav>
      <div className="stack">
        {tab !== 'report' && <Start key={tab} isScale={tab === 'scale'} running={items?.find((run) => run.state === 'running')} />}
        <Answered error={runs.error} retry={runs.refetch}>
          {chosen ? <Results run={chosen} tab={tab} all={items ?? []} /> : <p className="pad muted">{t('Nothing was measured since the start of this broker.')}</p>}
        </Answered>
      </div>
    </>
  )
}

function Start({ isScale, running }: { isScale: boolean; running: Benchmark | undefined }) {
  const { t } = useTranslation()
  const alters = useMay()('ALTER')
  const client = useQueryClient()
  const [, setView] = useView()
  const [picked, pick] = useState<string[]>(isScale ? [...patterns] : ['steady'])
  const [sizes, size] = useState(isScale ? '100, 1024, 10240, 102400' : '1024')
  const [connections, connect] = useState(isScale ? '1, 4, 16' : '8')
  const [acks, confirm] = useState<'all' | '1' | '0'>('all')
  const [seconds, last] = useState(isScale ? '2' : '10')
  const [problem, fail] = useState<Problem | null>(null)
  const loads = picked.length * numbers(sizes).length * numbers(connections).length
  const change = async (act: () => Promise<Benchmark>) => {
    fail(null)
    try {
      const run = await act()
      setView({ run: String(run.id) })
    } catch (error) {
      fail((error as Failure).problem)
    }
    await client.invalidateQueries()
  }
  const start = (event: FormEvent) => {
    event.preventDefault()
    const body = { patterns: picked, record_bytes: numbers(sizes), connections: numbers(connections), acks, seconds: Number(seconds) }
    void change(() => ask<Benchmark>('v1/benchmarks', { method: 'POST', body }))
  }
  const toggle = (name: string) => pick(picked.includes(name) ? picked.filter((one) => one !== name) : patterns.filter((one) => one === name || picked.includes(one)))
  return (
    <form className="panel" onSubmit={start}>
      <div className="pad bar wrap" style={{ alignItems: 'end', gap: 16 }}>
        {isScale ? (
          <fieldset className="bar wrap"><legend className="label">{t('Patterns')}</legend>
            {patterns.map((name) => <label key={name} className="bar"><input type="checkbox" checked={picked.includes(name)} onChange={() => toggle(name)} />{t(name)}</label>)}
          </fieldset>
        ) : (
          <Field name={t('Pattern')}><select value={picked[0]} onChange={(event) => pick([event.target.value])}>{patterns.map((name) => <option key={name} value={name}>{t(name)}</option>)}</select></Field>
        )}
        <Field name={t('Record, bytes')}><input value={sizes} size={isScale ? 24 : 7} inputMode="numeric" onChange={(event) => size(event.target.value)} /></Field>
        <Field name={t('Connections')}><input value={connections} size={isScale ? 10 : 5} inputMode="numeric" onChange={(event) => connect(event.target.value)} /></Field>
        <div><span className="label">{t('Acknowledged by')}</span><Choice name={t('Acknowledged by')} value={acks} all={{ all: t('all'), 1: t('leader'), 0: t('nobody') }} onChange={confirm} /></div>
        <Field name={t('Seconds each')}><input value={seconds} size={4} inputMode="numeric" onChange={(event) => last(event.target.value)} /></Field>
        {running
          ? <button type="button" className="btn" disabled={!alters} onClick={() => void change(() => ask<Benchmark>(`v1/benchmarks/${running.id}/stop`, { method: 'POST' }))}>{t('Stop')}</button>
          : <button type="submit" className="btn main" disabled={loads === 0 || !alters}>{t('Run')}</button>}
      </div>
      <p className="pad muted" style={{ paddingBlockStart: 0 }}>
        {t('{{count, number}} loads, about {{time}}.', { count: loads, time: duration(loads * Number(seconds) * 1.3) })}{' '}
        {t('The load comes from this machine and gives way to everything else on it. Clients of this broker will notice it all the same.')}
      </p>
      {problem && <div className="pad"><Refusal problem={problem} /></div>}
    </form>
  )
}

const keyOf = (load: Load) => `${load.pattern} ${load.record_bytes} ${load.connections}`

function Results({ run, tab, all }: { run: Benchmark; tab: string; all: Benchmark[] }) {
  const { t } = useTranslation()
  const [view, setView] = useView()
  const price = view.price ?? ''
  const measured = useAsk<Measured>(`v1/benchmarks/${run.id}${query({ price: Number(price) > 0 ? price : null })}`, run.state === 'running' ? 1 : 60)
  const earlier = useAsk<Measured>(view.beside ? `v1/benchmarks/${view.beside}` : null, 60)
  const data = measured.data
  const name = (one: Benchmark) => `${one.id}: ${clock(one.time)}, ${one.asked.patterns.map((pattern) => t(pattern)).join(' ')}`
  const states = { running: t('{{done}} of {{all}} loads measured', { done: run.measured, all: run.loads }), done: t('Finished'), stopped: t('Stopped'), failed: t('Failed') }
  const file = (form: string) => new URL(`v1/benchmarks/${run.id}${query({ as: form, price: Number(price) > 0 ? price : null })}`, home).href
  return (
    <section className="panel">
      <header className="wrap">
        <label className="field"><span className="unseen">{t('Measurement')}</span>
          <select value={run.id} translate="no" onChange={(event) => setView({ run: event.target.value })}>{all.map((one) => <option key={one.id} value={one.id}>{name(one)}</option>)}</select>
        </label>
        <span className={run.state === 'failed' ? 'bad grow' : 'muted grow'} role="status">{states[run.state]}</span>
        {tab === 'runs' && all.length > 1 && (
          <label className="field"><span className="unseen">{t('Beside an earlier one')}</span>
            <select value={view.beside ?? ''} onChange={(event) => setView({ beside: event.target.value || undefined })}>
              <option value="">{t('Beside an earlier one')}</option>
              {all.filter((one) => one.id !== run.id).map((one) => <option key={one.id} value={one.id} translate="no">{name(one)}</option>)}
            </select>
          </label>
        )}
        {['json', 'csv', 'html'].map((form) => <a key={form} className="btn" href={file(form)} download={`rapidmq-scale.${form}`} translate="no">{form.toUpperCase()}</a>)}
      </header>
      {run.error && <pre className="pad bad" translate="no">{run.error}</pre>}
      {tab === 'runs' ? <Steps rows={data?.steps} earlier={view.beside ? earlier.data?.steps : undefined} /> : tab === 'scale' ? <Matrix steps={data?.steps ?? []} /> : <Report measured={data} all={all} />}
    </section>
  )
}

function Steps({ rows, earlier }: { rows: MeasuredLoad[] | undefined; earlier: MeasuredLoad[] | undefined }) {
  const { t } = useTranslation()
  const before = new Map(earlier?.map((step) => [keyOf(step), step]))
  const time = (value: number | null) => (value === null ? '' : duration(value))
  const ratio = (step: MeasuredLoad) => {
    const other = before.get(keyOf(step))
    return other ? `× ${decimal(step.records_per_second / other.records_per_second)}` : ''
  }
  return (
    <Table name={t('Every load')} rows={rows} keyOf={keyOf} columns={[
      { title: t('Pattern'), show: (step) => t(step.pattern) },
      { title: t('Record'), number: true, show: (step) => bytes(step.record_bytes) },
      { title: t('Connections'), number: true, show: (step) => count(step.connections) },
      { title: t('Records/s'), number: true, show: (step) => <b className="strong">{count(step.records_per_second)}</b> },
      ...(earlier ? [{ title: t('To the earlier one'), number: true, show: ratio }] : []),
      { title: t('MB/s'), number: true, show: (step) => decimal(step.megabytes_per_second) },
      { title: 'p50', number: true, show: (step) => time(step.p50_seconds) },
      { title: 'p99', number: true, show: (step) => time(step.p99_seconds) },
      { title: 'p99.9', number: true, show: (step) => time(step.p999_seconds) },
      { title: t('Busy CPUs'), number: true, show: (step) => (step.busy_cpus === null ? '' : decimal(step.busy_cpus)) },
    ]} />
  )
}

/** The best of each pattern and size: the fuller the bar, the nearer to the best of the size. */
function Matrix({ steps }: { steps: MeasuredLoad[] }) {
  const { t } = useTranslation()
  const sizes = [...new Set(steps.map((step) => step.record_bytes))]
  const shown = patterns.filter((pattern) => steps.some((step) => step.pattern === pattern))
  const best = (size: number, pattern?: string) => {
    const own = steps.filter((step) => step.record_bytes === size && (!pattern || step.pattern === pattern))
    return own.toSorted((a, b) => b.records_per_second - a.records_per_second)[0]
  }
  return (
    <Table name={t('The best of each pattern and size')} rows={sizes} keyOf={(size) => size} columns={[
      { title: t('Record'), show: (size) => <b className="strong">{bytes(size)}</b> },
      ...shown.map((pattern) => ({
        title: t(pattern),
        show: (size: number) => {
          const [own, top] = [best(size, pattern), best(size)]
          return own && top && (
            <span style={{ display: 'grid', paddingBlock: 6 }}>
              <span><b className="strong">{short(own.records_per_second)}/s</b> <span className="muted small">{own.p99_seconds !== null && `p99 ${duration(own.p99_seconds)}`}</span></span>
              <progress className="meter" max={top.records_per_second} value={own.records_per_second} aria-label={t('Share of the best')} />
            </span>
          )
        },
      })),
    ]} />
  )
}

function Report({ measured, all }: { measured: Measured | undefined; all: Benchmark[] }) {
  const { t } = useTranslation()
  const [view, setView] = useView()
  const { data: history, values } = useHistory(['bytes_in_per_second'])
  // What was written to measure is nobody's need; values stand for the seconds around them.
  const isMeasured = (at: number) => {
    const time = Date.parse(history?.from ?? '') + at * (history?.step_seconds ?? 1) * 1000
    const [before, after] = [time + 2000, time - ((history?.step_seconds ?? 1) + 2) * 1000]
    return all.some((run) => Date.parse(run.time) <= before && (run.ended === null || Date.parse(run.ended) >= after))
  }
  const today = Math.max(0, ...values('bytes_in_per_second').map((value, at) => (value === null || isMeasured(at) ? 0 : value))) / 1e6
  const rows = measured?.summary
  const most = Math.max(0, ...(rows ?? []).map((row) => row.megabytes_per_second))
  // The usual record is about 1 KiB, and producers do whatever gets them furthest.
  const near = (row: Scale) => Math.abs(row.record_bytes - 1024)
  const best = rows?.toSorted((a, b) => near(a) - near(b) || b.megabytes_per_second - a.megabytes_per_second)[0]
  const brokers = best && Math.max(1, Math.ceil(today / (best.megabytes_per_second * room)))
  return (
    <>
      <div className="pad bar wrap" style={{ alignItems: 'end', gap: 16 }}>
        <Field name={t('Price of this machine a month')}><input value={view.price ?? ''} size={8} inputMode="decimal" onChange={(event) => setView({ price: event.target.value })} /></Field>
        {best && brokers !== undefined && (
          <p className="effect grow">
            {t('At most {{rate}} MB/s came in over the chosen time, {{share}} of what this broker takes with {{pattern}}, {{size}} each.', { rate: decimal(today), share: percent(today / best.megabytes_per_second), pattern: t(best.pattern), size: bytes(best.record_bytes) })}{' '}
            {t('{{count, number}} machines like this one carry that with room for a bad day.', { count: brokers })}
          </p>
        )}
      </div>
      <Table name={t('What this broker can do')} rows={rows} keyOf={(row) => `${row.pattern} ${row.record_bytes}`} columns={[
        { title: t('Pattern'), show: (row) => t(row.pattern) },
        { title: t('Record'), number: true, show: (row) => bytes(row.record_bytes) },
        { title: t('Records/s'), number: true, show: (row) => <b className="strong">{count(row.records_per_second)}</b> },
        { title: t('MB/s'), number: true, show: (row) => decimal(row.megabytes_per_second) },
        { title: t('Of the most'), show: (row) => <progress className="meter" max={most} value={row.megabytes_per_second} aria-label={t('Of the most')} /> },
        { title: t('With connections'), number: true, show: (row) => count(row.connections) },
        { title: 'p99', number: true, show: (row) => (row.p99_seconds === null ? '' : duration(row.p99_seconds)) },
        { title: t('Projected limit'), number: true, show: (row) => (row.limit_records_per_second === null ? <span className="muted">{t('not in sight')}</span> : `${short(row.limit_records_per_second)}/s ± ${percent((row.limit_error_percent ?? 0) / 100)}`) },
        { title: t('Price per MB/s'), number: true, show: (row) => (row.price_per_megabyte_per_second === null ? '' : decimal(row.price_per_megabyte_per_second)) },
      ]} />
    </>
  )
}
