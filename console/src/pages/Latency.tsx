// How long durable appends take: every second a column, the darker the more of them.
import { useEffect, useRef, useState } from 'react'
import { useTranslation } from 'react-i18next'
import { query, useAsk, type Latency as Answer, type List, type Slow } from '../api'
import { useChosenBroker } from '../frame/cluster'
import { OneBroker } from '../parts/brokers'
import { useRange } from '../frame/view'
import { clock, count, decimal, duration, span } from '../format'
import { Chart } from '../parts/Chart'
import { Answered } from '../parts/said'
import { Table } from '../parts/Table'
import { newest, Tile, useHistory } from './Overview'

const height = 240

/** Paints each second's counts; the eye sees stalls as holes and shadows above. */
function paint(canvas: HTMLCanvasElement, data: Answer, seconds: number) {
  const pen = canvas.getContext('2d')
  const now = Date.parse(data.rows.at(-1)?.time ?? new Date().toISOString())
  if (!pen) return
  const scale = devicePixelRatio || 1
  canvas.width = canvas.clientWidth * scale
  canvas.height = height * scale
  pen.clearRect(0, 0, canvas.width, canvas.height)
  pen.fillStyle = getComputedStyle(document.documentElement).getPropertyValue('--accent')
  const [wide, tall] = [canvas.width / seconds, canvas.height / data.limits_seconds.length]
  for (const row of data.rows) {
    const x = canvas.width - ((now - Date.parse(row.time)) / 1000 + 1) * wide
    const most = Math.max(...row.counts, 1)
    row.counts.forEach((amount, step) => {
      if (!amount) return
      pen.globalAlpha = 0.12 + 0.88 * Math.sqrt(amount / most)
      pen.fillRect(x, canvas.height - (step + 1) * tall, Math.max(1, wide), tall)
    })
  }
}

export function Latency() {
  const { t } = useTranslation()
  const { from, seconds } = useRange()
  const shown = Math.min(seconds, 900)
  const broker = useChosenBroker()
  const latency = useAsk<Answer>(`v1/latency${query({ from: '-15m', broker })}`, 2)
  const canvas = useRef<HTMLCanvasElement>(null)
  const [second, pick] = useState<string | null>(null)
  const { data, values } = useHistory(['append_p50_seconds', 'append_p99_seconds', 'append_p999_seconds'], 2, broker)
  useEffect(() => {
    if (canvas.current && latency.data) paint(canvas.current, latency.data, shown)
  }, [latency.data, shown])
  const rows = latency.data?.rows ?? []
  const row = rows.find((one) => one.time === second) ?? rows.at(-1)
  const limits = latency.data?.limits_seconds ?? []
  const point = (event: React.MouseEvent<HTMLCanvasElement>) => {
    const box = event.currentTarget.getBoundingClientRect()
    const last = Date.parse(rows.at(-1)?.time ?? '')
    const time = last - Math.floor((1 - (event.clientX - box.left) / box.width) * shown) * 1000
    pick(rows.findLast((one) => Date.parse(one.time) <= time)?.time ?? null)
  }
  const steps = (row?.counts ?? []).map((amount, step) => ({ amount, upto: limits[step] ?? 0 })).filter((one) => one.amount > 0).reverse()
  const milli = (name: string) => values(name).map((value) => (value === null ? null : value * 1000))
  const tile = (name: string) => { const value = newest(values(name)); return value === null ? null : span(value) }
  return (
    <div className="stack">
      <OneBroker title={t('Latency')} canChoose />
      <Answered error={latency.error} retry={latency.refetch}>
        <section className="panel">
          <dl className="tiles">
            <Tile name="p50" figure={tile('append_p50_seconds')}>{t('half of all appends')}</Tile>
            <Tile name="p99" figure={tile('append_p99_seconds')}>{t('99 of 100')}</Tile>
            <Tile name="p99.9" figure={tile('append_p999_seconds')}>{t('999 of 1,000')}</Tile>
          </dl>
          <Chart title={t('Durable appends')} unit={t('ms, log scale')} from={data?.from} step={data?.step_seconds ?? 1} show={decimal} log lines={[{ name: 'p50', values: milli('append_p50_seconds') }, { name: 'p99', values: milli('append_p99_seconds') }, { name: 'p99.9', values: milli('append_p999_seconds') }]} />
        </section>
        <Slowest />
        <section className="panel">
          <header><h2>{t('Every append, second by second')}</h2><span className="muted">{t('16 µs at the bottom, 12 s at the top. Click a second.')}</span></header>
          {rows.length === 0 && <p className="pad muted">{t('No Kafka client has written in the last 15 min.')}</p>}
          <canvas ref={canvas} onClick={point} style={{ width: '100%', height, display: rows.length ? 'block' : 'none' }} role="img" aria-label={t('Every append, second by second')} data-from={from} />
          {row && (
            <Table name={t('The chosen second')} rows={steps} keyOf={(step) => step.upto} columns={[
              { title: t('Up to, at {{time}}', { time: clock(row.time) }), show: (step) => duration(step.upto) },
              { title: t('Appends'), number: true, show: (step) => count(step.amount) },
              { title: t('Share'), clip: true, show: (step) => <progress className="meter" style={{ width: '100%' }} max={Math.max(...row.counts)} value={step.amount} aria-label={t('Share')} /> },
            ]} />
          )}
        </section>
      </Answered>
    </div>
  )
}

/** What kept the slowest requests waiting: each bar lies where its time lies within the request. */
function Slowest() {
  const { t } = useTranslation()
  const { from } = useRange()
  const slowest = useAsk<List<Slow>>(`v1/latency/slowest${query({ from, broker: useChosenBroker() })}`, 5)
  const items = slowest.data?.items.slice(0, 8)
  const share = (part: number, whole: number) => `${Math.max(0.5, (part / whole) * 100)}%`
  return (
    <section className="panel">
      <header><h2>{t('Slowest requests')}</h2></header>
      {items?.length === 0 ? <p className="pad muted">{t('No request took long.')}</p> : (
        <Table name={t('Slowest requests')} rows={items} keyOf={(one) => one.time + one.core + one.seconds} columns={[
          { title: t('Time'), show: (one) => clock(one.time, true) },
          { title: t('Request'), show: (one) => <span translate="no">{one.request}</span> },
          { title: t('Took'), number: true, show: (one) => duration(one.seconds) },
          { title: t('Kept waiting by'), show: (one) => (one.blame ? <span translate="no">{one.blame}</span> : <span className="muted">{t('nothing that stands out')}</span>) },
          { title: t('Meanwhile'), clip: true, show: (one) => (
            <span className="fall">{one.parts.map((part, at) => (
              <i key={at} title={`${part.what}, ${part.core}: ${duration(part.seconds)}`} data-what={part.what} style={{ insetInlineStart: `${(part.from_seconds / one.seconds) * 100}%`, width: share(part.seconds, one.seconds) }} />
            ))}</span>
          ) },
        ]} />
      )}
    </section>
  )
}
