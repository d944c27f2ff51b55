// Lines over time. What the cursor points at stands in the legend, its time on the axis; nothing floats over the data.
import { useEffect, useMemo, useRef, useState } from 'react'
import { useTranslation } from 'react-i18next'
import UPlot from 'uplot'
import 'uplot/dist/uPlot.min.css'
import { clock } from '../format'

export interface Line { name: string; values: (number | null)[] }
interface Props { title: string; unit: string; from: string | undefined; step: number; lines: Line[]; show: (value: number) => string; log?: boolean }

const colours = ['--c1', '--c2', '--c3', '--c4', '--c5', '--c6']
const colour = (name: string) => getComputedStyle(document.documentElement).getPropertyValue(name).trim()
/** One cursor over all charts of a page. */
const together = UPlot.sync('time')

/** A line for each power of ten is enough. */
function powers(_: UPlot, __: number, low: number, high: number): number[] {
  const [from, to] = [Math.floor(Math.log10(low)), Math.ceil(Math.log10(high))]
  return Array.from({ length: Math.max(1, to - from + 1) }, (_, at) => 10 ** (from + at))
}

function options(width: number, lines: string[], props: Pick<Props, 'show' | 'log'>, point: (at: number | null, left: number) => void): UPlot.Options {
  const text = { font: '12px system-ui', stroke: colour('--muted'), ticks: { show: false } }
  return {
    width, height: 152, padding: [8, 4, 0, 0], legend: { show: false },
    cursor: { sync: { key: together.key }, points: { size: 6 }, y: false, drag: { x: true, y: false } },
    scales: { y: props.log ? { distr: 3 } : { range: (_, __, max) => [0, (max || 1) * 1.1] } },
    axes: [
      { ...text, grid: { show: false }, size: 24, space: 90, values: (_, all, __, ___, step) => all.map((second) => clock(second * 1000).slice(-8, step < 60 ? undefined : -3)) },
      { ...text, grid: { stroke: colour('--line'), width: 1 }, size: 56, space: 40, ...(props.log && { splits: powers }), values: (_, all) => all.map((value) => (value === null ? '' : props.show(value))) },
    ],
    series: [{}, ...lines.map((name, at) => ({ label: name, stroke: colour(colours[at % 6] ?? '--c1'), width: 1.5, points: { show: false } }))],
    hooks: { setCursor: [(plot) => point(plot.cursor.idx ?? null, plot.cursor.left ?? -1)] },
  }
}

export function Chart({ title, unit, from, step, lines, show, log }: Props) {
  const { t } = useTranslation()
  const place = useRef<HTMLDivElement>(null)
  const plot = useRef<UPlot | null>(null)
  const [pointed, point] = useState<{ at: number | null; left: number }>({ at: null, left: 0 })
  const [theme, noteTheme] = useState(document.documentElement.dataset.theme)
  const names = lines.map((line) => line.name).join('\n')
  // A broker that started a moment ago has no past to show.
  const known = lines.map((line) => line.values.findIndex((value) => value !== null)).filter((at) => at >= 0)
  const full = Math.max(0, ...lines.map((line) => line.values.length))
  const first = Math.max(0, Math.min(full - 60, ...known))
  const start = (from ? Date.parse(from) / 1000 : 0) + first * step
  const length = full - first
  const data = useMemo(() => {
    const times = Array.from({ length }, (_, at) => start + at * step)
    const positive = (value: number | null) => (log && value !== null && value <= 0 ? null : value)
    return [times, ...lines.map((line) => line.values.slice(first).map(positive))] as UPlot.AlignedData
  }, [lines, start, step, length, first, log])

  useEffect(() => {
    const watch = new MutationObserver(() => noteTheme(document.documentElement.dataset.theme))
    watch.observe(document.documentElement, { attributeFilter: ['data-theme'] })
    return () => watch.disconnect()
  }, [])
  useEffect(() => {
    const box = place.current
    if (!box) return
    const made = new UPlot(options(box.clientWidth, names.split('\n'), { show, log }, (at, left) => point({ at, left })), data, box)
    plot.current = made
    const watch = new ResizeObserver(() => made.setSize({ width: box.clientWidth, height: 152 }))
    watch.observe(box)
    return () => {
      watch.disconnect()
      made.destroy()
    }
    // A new plot for new lines or colours; new values only go into it.
    // eslint-disable-next-line react-hooks/exhaustive-deps
  }, [names, theme, log])
  useEffect(() => plot.current?.setData(data), [data])

  const last = (values: (number | null)[]) => values.findLast((value) => value !== null) ?? null
  const value = (line: Line) => (pointed.at === null ? last(line.values) : (line.values[first + pointed.at] ?? null))
  const shown = (one: number | null) => (one === null ? '—' : show(one))
  const every = Math.max(1, Math.ceil(length / 10))
  return (
    <figure className="chart">
      <div className="legend">
        <h2>{title} <span>{unit}</span></h2>
        {lines.map((line, at) => (
          <span className="key" key={line.name}><i style={{ background: `var(${colours[at % 6]})` }} />{line.name} <b>{shown(value(line))}</b></span>
        ))}
      </div>
      <div className="plot" ref={place} aria-hidden="true">
        {pointed.at !== null && pointed.left >= 0 && (
          <span className="moment" style={{ left: pointed.left + 56 }}>{clock((start + pointed.at * step) * 1000).slice(-8)}</span>
        )}
      </div>
      <table className="unseen">
        <caption>{title}, {unit}</caption>
        <thead><tr><th>{t('Time')}</th>{lines.map((line) => <th key={line.name}>{line.name}</th>)}</tr></thead>
        <tbody>
          {Array.from({ length: Math.ceil(length / every) }, (_, row) => row * every).map((at) => (
            <tr key={at}><td>{clock((start + at * step) * 1000)}</td>{lines.map((line) => <td key={line.name}>{shown(line.values[first + at] ?? null)}</td>)}</tr>
          ))}
        </tbody>
      </table>
    </figure>
  )
}

/** A line as large as a word. */
export function Spark({ values, mood = '' }: { values: (number | null)[] | undefined; mood?: string }) {
  const first = Math.max(0, Math.min((values?.length ?? 0) - 60, values?.findIndex((value) => value !== null) ?? 0))
  const known = (values ?? []).slice(first).map((value, at) => [at, value] as const).filter((pair): pair is readonly [number, number] => pair[1] !== null)
  const top = Math.max(...known.map(([, value]) => value), 1e-9)
  const x = (at: number) => (at / Math.max(1, (values?.length ?? 1) - first - 1)) * 88
  const path = known.map(([at, value], place) => `${place ? 'L' : 'M'}${x(at).toFixed(1)} ${(19 - (value / top) * 16).toFixed(1)}`).join('')
  return <svg className={`spark ${mood}`} width="88" height="20" aria-hidden="true"><path d={path} /></svg>
}
