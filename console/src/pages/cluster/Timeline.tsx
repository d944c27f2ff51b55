// The states of the quorum and of each broker over time, one lane each.
import { useTranslation } from 'react-i18next'
import type { Turn } from '../../api'
import { useRange } from '../../frame/view'
import { clock } from '../../format'
import { moodOf, stateName } from '../../parts/brokers'

const keys = ['active', 'stalled', 'fenced', 'stopped']

export function Timeline({ turns }: { turns: Turn[] }) {
  const { t } = useTranslation()
  const { seconds } = useRange()
  const times = turns.map((turn) => Date.parse(turn.time))
  // The browser's clock may be behind the broker's.
  const to = Math.max(Date.now(), ...times)
  // As in the charts, a cluster that started a moment ago has no past to show.
  const from = Math.max(to - seconds * 1000, Math.min(to - 60_000, ...times))
  const share = (time: number) => (Math.max(0, time - from) / (to - from)) * 100
  const subjects = [...new Set(turns.map((turn) => turn.broker))].sort((a, b) => (a ?? -1) - (b ?? -1))
  const lanes = subjects.map((subject) => {
    const own = turns.filter((turn) => turn.broker === subject)
    const spans = own.map((turn, at) => ({ turn, start: Date.parse(turn.time), end: own[at + 1] ? Date.parse(own[at + 1]?.time ?? '') : to }))
    return { subject, spans: spans.filter(({ turn, end }) => end >= from && turn.state !== 'removed') }
  })
  const said = (turn: Turn) => (typeof turn.controller === 'number' ? t('Controller {{id}}', { id: turn.controller }) : t(stateName(turn.state)))
  const tick = (time: number) => (to - from > 86_400_000 ? clock(time).slice(0, -3) : to - from > 600_000 ? clock(time).slice(-8, -3) : clock(time).slice(-8))
  return (
    <figure className="chart">
      <div className="legend">
        <h2>{t('Timeline')}</h2>
        {keys.map((state) => <span className="key" key={state}><i className={`span ${moodOf(state)}`} />{t(state)}</span>)}
      </div>
      <div className="lanes" aria-hidden="true">
        {lanes.filter(({ spans }) => spans.length).map(({ subject, spans }) => [
          <span key={`name ${subject}`} className="muted">{subject === null ? t('Quorum') : t('Broker {{id}}', { id: subject })}</span>,
          <div key={`lane ${subject}`} className="lane">
            {spans.map(({ turn, start, end }, at) => (
              <span key={at} className={`span ${moodOf(turn.state)}`} style={{ insetInlineStart: `${share(start)}%`, width: `${share(end) - share(start)}%` }} title={`${said(turn)}, ${clock(start)} – ${clock(end)}`}>
                {share(end) - share(start) > 9 && turn.state !== 'active' && said(turn)}
              </span>
            ))}
          </div>,
        ])}
        <span /><div className="ticks">{[0, 1, 2, 3, 4].map((at) => <span key={at}>{tick(from + ((to - from) * at) / 4)}</span>)}</div>
      </div>
    </figure>
  )
}
