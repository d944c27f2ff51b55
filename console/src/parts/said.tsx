// What pages say in the same words everywhere: states, failures, commands, plans.
import { useState, type ReactNode } from 'react'
import { useTranslation } from 'react-i18next'
import type { Failure, Lag, Problem, Step } from '../api'
import { count, decimal, duration } from '../format'
import { Icon } from './Icon'

/** A command or text to take along. */
export function Command({ children }: { children: string }) {
  const { t } = useTranslation()
  return (
    <div className="cmd">
      <code translate="no">{children}</code>
      <Copy text={children} name={t('Copy')} />
    </div>
  )
}

export function Copy({ text, name }: { text: string; name: string }) {
  const { t } = useTranslation()
  const [isDone, done] = useState(false)
  const copy = async () => {
    // Without TLS browsers give no clipboard to pages that are not on this machine.
    if (navigator.clipboard) await navigator.clipboard.writeText(text)
    else copyByHand(text)
    done(true)
    setTimeout(() => done(false), 1500)
  }
  return (
    <button type="button" className="btn bare icon" aria-label={isDone ? t('Copied') : name} title={name} onClick={copy}>
      <Icon of={isDone ? 'ok' : 'copy'} />
    </button>
  )
}

function copyByHand(text: string) {
  const area = document.createElement('textarea')
  area.value = text
  document.body.append(area)
  area.select()
  document.execCommand('copy')
  area.remove()
}

/** What went wrong, why, and what to do. */
export function Refusal({ problem, retry }: { problem: Problem; retry?: (() => void) | undefined }) {
  const { t } = useTranslation()
  return (
    <div className="bar" role="alert" style={{ alignItems: 'start' }}>
      <span className="bad"><Icon of="bad" /></span>
      <div className="grow">
        <p><b className="strong">{t(problem.title)}</b></p>
        <p translate="no">{problem.detail}</p>
        <p><span className="muted">{t('To fix it:')}</span> <span translate="no">{problem.fix}</span></p>
        <p className="bar">
          {retry && <button type="button" className="btn" onClick={retry}>{t('Try again')}</button>}
          {problem.code && <a className="link" href={`errors/${problem.code}`} translate="no">{problem.code}</a>}
          {problem.request && <small className="muted" translate="no">{problem.request}</small>}
        </p>
      </div>
    </div>
  )
}

/** A panel's content, or why there is none. */
export function Answered({ error, retry, children }: { error: Failure | null; retry: () => void; children: ReactNode }) {
  return error ? <div className="pad"><Refusal problem={error.problem} retry={retry} /></div> : children
}

/** Stands for something that the user has no right to see. */
export function Locked({ needs }: { needs?: string }) {
  const { t } = useTranslation()
  return (
    <div className="locked">
      <Icon of="lock" />
      <h2>{needs ? t('This needs the right {{right}}.', { right: needs }) : t('Nothing is shared with you yet.')}</h2>
      <p className="muted">{t('An administrator can give you a role or an ACL entry.')}</p>
    </div>
  )
}

export const Tags = ({ of, after }: { of: string[]; after?: (name: string) => ReactNode }) =>
  of.length ? <span className="tags" translate="no">{of.map((name) => <span key={name} className="tag">{name}{after?.(name)}</span>)}</span> : <span className="muted">—</span>

export const Unknown = ({ why }: { why: string }) => <span className="muted" title={why}>{useTranslation().t('unknown')}</span>

/** A number, or that it is not known. */
export const Amount = ({ of, show = count, why = '' }: { of: number | null | undefined; show?: (value: number) => string; why?: string }) =>
  of === null || of === undefined ? <Unknown why={why} /> : <>{show(of)}</>

const moods: Record<string, string> = { Stable: '', Empty: 'off', Dead: 'bad' }
export const State = ({ of }: { of: string }) => {
  const { t } = useTranslation()
  return <span className="tag"><i className={`dot ${moods[of] ?? 'warn'}`} />{t(of)}</span>
}

/** Where a lag goes. */
export function useTrend(): (lag: Lag) => string {
  const { t } = useTranslation()
  return (lag) => {
    if (lag.trend === 'catching up') return t('caught up in about {{time}}', { time: duration(lag.caught_up_in_seconds ?? 0) })
    if (lag.trend === 'falling behind') return t('grows by {{rate}}/s', { rate: decimal(lag.grows_per_second ?? 0) })
    if (lag.trend === 'stuck') return t('members commit nothing')
    if (lag.trend === 'steady') return t('stays about the same')
    return lag.trend === null ? t('trend not known yet') : t(lag.trend)
  }
}

export const isWorrying = (lag: Lag) => lag.trend === 'nobody reads' || lag.trend === 'stuck' || lag.trend === 'falling behind'

/** `12,400 records, 8 s behind, caught up in about 40 s` */
export function useLagWords(): (lag: Lag) => string {
  const { t } = useTranslation()
  const trend = useTrend()
  return (lag) => {
    if (lag.lag_records === null) return t('unknown: no committed offset that fits a partition')
    if (lag.lag_records === 0) return t('caught up')
    const records = t('{{count, number}} records', { count: lag.lag_records })
    const time = lag.lag_seconds === null ? t('time not known') : t('{{time}} behind', { time: duration(lag.lag_seconds) })
    const missing = lag.partitions_unknown ? [t('{{count}} partitions not known', { count: lag.partitions_unknown })] : []
    return [records, time, trend(lag), ...missing].join(', ')
  }
}

const shown = (value: unknown) =>
  value === null || value === undefined ? '—' : typeof value === 'number' ? count(value) : typeof value === 'object' ? JSON.stringify(value) : String(value)

/** What a change does, thing by thing. */
export function Plan({ steps }: { steps: Step[] }) {
  const { t } = useTranslation()
  return (
    <div className="panel wide-table" style={{ maxHeight: 320, overflowY: 'auto' }}>
      <table aria-label={t('What changes')}>
        <thead><tr><th>{t('What')}</th><th>{t('Now')}</th><th>{t('Then')}</th><th>{t('Effect')}</th></tr></thead>
        <tbody>
          {steps.map((step) => (
            <tr key={step.what}><td translate="no">{step.what}</td><td className="muted" translate="no">{shown(step.before)}</td><td translate="no">{shown(step.after)}</td><td className="words" translate="no">{step.effect}</td></tr>
          ))}
        </tbody>
      </table>
    </div>
  )
}
