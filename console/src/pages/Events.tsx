// What happened: the broker's log, and what people changed here.
import { useQueryClient } from '@tanstack/react-query'
import { useTranslation } from 'react-i18next'
import { ask, query, useAsk, type Change, type Failure, type List, type LogEvent } from '../api'
import { OneBroker } from '../parts/brokers'
import { useMay } from '../frame/me'
import { useTell } from '../frame/toasts'
import { useView } from '../frame/view'
import { clock } from '../format'
import { Answered, Locked } from '../parts/said'
import { Filter, Table } from '../parts/Table'

const levels = ['error', 'warn', 'info', 'debug']

export function Events() {
  const { t } = useTranslation()
  const readsLog = useMay()('ALTER')
  const [view, set] = useView()
  const tell = useTell()
  const client = useQueryClient()
  const events = useAsk<List<LogEvent>>(!readsLog ? null : `v1/events${query({ level: view.level ?? 'info', broker: view.broker })}`, 2)
  const changes = useAsk<List<Change>>('v1/changes')
  const wanted = (view.q ?? '').toLowerCase()
  const rows = events.data?.items.filter((event) => JSON.stringify(event).toLowerCase().includes(wanted)).reverse()
  const undo = async (change: Change) => {
    try {
      await ask(`v1/changes/${change.id}/undo`, { method: 'POST' })
      tell(t('Taken back.'))
    } catch (error) {
      tell((error as Failure).message)
    }
    await client.invalidateQueries()
  }
  const fields = (event: LogEvent) => Object.entries(event.fields).map(([name, value]) => `${name}=${typeof value === 'string' ? value : JSON.stringify(value)}`).join(' ')
  return (
    <div className="stack">
      <OneBroker title={t('Events')} canChoose={readsLog} />
      {(changes.data?.items.length ?? 0) > 0 && (
        <section className="panel"><header><h2>{t('Changed over HTTP')}</h2></header>
          <Table name={t('Changes')} rows={changes.data?.items.slice(0, 10)} keyOf={(change) => change.id} columns={[
            { title: t('Time'), show: (change) => clock(change.time) },
            { title: t('What'), clip: true, show: (change) => <span translate="no">{change.what} <span className="muted">{change.by}</span></span> },
            { title: t('State'), show: (change) => t(change.state) },
            { title: t('Undo'), show: (change) => change.undo_until && <button type="button" className="link" onClick={() => void undo(change)}>{t('Undo')}</button> },
          ]} />
        </section>
      )}
      {!readsLog ? <section className="panel"><Locked needs="ALTER cluster" /></section> : <>
        <Filter value={view.q ?? ''} onChange={(q) => set({ q })} said={rows ? t('{{shown, number}} of {{count, number}} lines', { shown: rows.length, count: events.data?.total ?? 0 }) : ''}>
          <label className="field"><span>{t('From level')}</span>
            <select value={view.level ?? 'info'} translate="no" onChange={(event) => set({ level: event.target.value })}>{levels.map((level) => <option key={level}>{level}</option>)}</select>
          </label>
        </Filter>
        <section className="panel">
          <Answered error={events.error} retry={events.refetch}>
            <Table name={t('Events')} rows={rows?.slice(0, 300)} keyOf={(event) => event.time + event.message + fields(event)} columns={[
              { title: t('Time'), show: (event) => clock(event.time, true) },
              { title: t('Level'), show: (event) => <span translate="no" className={event.level === 'error' ? 'bad' : event.level === 'warn' ? 'warn' : 'muted'}>{event.level}</span> },
              { title: t('What happened'), clip: true, show: (event) => <span translate="no" title={fields(event)}>{event.message} <span className="muted mono">{fields(event)}</span></span> },
              { title: t('Part'), show: (event) => <span className="muted" translate="no">{event.part}</span> },
            ]} />
          </Answered>
        </section>
      </>}
    </div>
  )
}
