// The audit log, newest first.
import { useTranslation } from 'react-i18next'
import { query, useAsk, type AuditEvents } from '../../api'
import { clock, count } from '../../format'
import { useView } from '../../frame/view'
import { Choice } from '../../parts/Dialog'
import { Answered } from '../../parts/said'
import { Filter, Table } from '../../parts/Table'

const moods = { allowed: 'dot', denied: 'dot bad', failed: 'dot warn' }

export function Audit() {
  const { t } = useTranslation()
  const [{ q, result, before }, set] = useView()
  // Reading the log is an event too, so an open page must not fill it.
  const { data, error, refetch, isPlaceholderData } = useAsk<AuditEvents>(`v1/audit${query({ q, result, before })}`, 3600)
  return (
    <div className="stack">
      <Filter value={q ?? ''} onChange={(text) => set({ q: text, before: undefined })} said="">
        <Choice<string> name={t('Result')} value={result ?? ''} onChange={(chosen) => set({ result: chosen, before: undefined })} all={{ '': t('all'), allowed: t('allowed'), denied: t('denied'), failed: t('failed') }} />
        <button type="button" className="btn" onClick={() => (before ? set({ before: undefined }) : void refetch())}>{t('Newest events')}</button>
      </Filter>
      <section className="panel">
        <Answered error={error} retry={refetch}>
          <Table name={t('Audit log')} rows={data?.items} keyOf={(event) => event.seq} isOld={isPlaceholderData} columns={[
            { title: t('Time'), show: (event) => clock(event.time) },
            { title: t('Principal'), show: (event) => <b className="strong brief" translate="no" title={event.principal}>{event.principal}</b> },
            { title: t('Address'), show: (event) => <span className="muted" translate="no">{event.address}</span> },
            { title: t('Operation'), show: (event) => <code>{event.action}</code> },
            { title: t('Resource'), show: (event) => <code className="brief" title={event.resource}>{event.resource}</code> },
            { title: t('Result'), show: (event) => <span className="tag"><i className={moods[event.result]} />{t(event.result)}{event.count > 1 && ` × ${count(event.count)}`}</span> },
            { title: t('Details'), clip: true, show: (event) => {
              const text = [event.detail, event.rule].filter(Boolean).join(' · ')
              return <span className="muted" translate="no" title={text}>{text}</span>
            } },
          ]} />
          {data && data.next !== null && <div className="pad"><button type="button" className="btn" onClick={() => set({ before: String(data.next) })}>{t('Older ones')}</button></div>}
        </Answered>
      </section>
    </div>
  )
}
