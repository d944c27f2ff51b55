// What is wrong, the rules behind it, and who is told.
import { useQueryClient } from '@tanstack/react-query'
import { Link } from '@tanstack/react-router'
import { useState } from 'react'
import { useTranslation } from 'react-i18next'
import { ask, useAsk, type Alert, type Alerts as All, type Failure, type List, type Rule, type Sink } from '../api'
import { OneBroker } from '../parts/brokers'
import { useMay } from '../frame/me'
import { useTell } from '../frame/toasts'
import { useView } from '../frame/view'
import { clock, decimal } from '../format'
import { Choice, Dialog, Field } from '../parts/Dialog'
import { Icon } from '../parts/Icon'
import { Answered } from '../parts/said'
import { Table } from '../parts/Table'

const tabs = { now: 'Now', rules: 'Rules', sinks: 'Who is told', past: 'Over' }
type Tab = keyof typeof tabs

export function Alerts() {
  const { t } = useTranslation()
  const seesSinks = useMay()('ALTER')
  const [view] = useView()
  const tab = (view.tab ?? 'now') as Tab
  return (
    <>
      <div className="head" style={{ marginBlockEnd: 4 }}><OneBroker title={t('Alerts')} /></div>
      <nav className="tabs" aria-label={t('Parts of the page')}>
        {Object.entries(tabs).filter(([key]) => key !== 'sinks' || seesSinks).map(([key, title]) => (
          <Link key={key} to="/alerts" search={(key === 'now' ? {} : { tab: key }) as never} activeOptions={{ exact: true, includeSearch: true }} aria-current={key === tab ? 'page' : undefined}>{t(title)}</Link>
        ))}
      </nav>
      {tab === 'rules' ? <Rules /> : tab === 'sinks' ? <Sinks /> : <Listed isPast={tab === 'past'} />}
    </>
  )
}

function Listed({ isPast }: { isPast: boolean }) {
  const { t } = useTranslation()
  const alters = useMay()('ALTER_CONFIGS')
  const client = useQueryClient()
  const alerts = useAsk<All>('v1/alerts')
  const rows = isPast ? alerts.data?.past : alerts.data?.items.toSorted((a, b) => Number(b.state === 'firing') - Number(a.state === 'firing'))
  const silence = async (alert: Alert) => {
    await ask('v1/alerts/silences', { method: 'POST', body: { series: alert.series, for: alert.silent_until ? '0s' : '2h' } })
    await client.invalidateQueries()
  }
  return (
    <section className="panel">
      <Answered error={alerts.error} retry={alerts.refetch}>
        {rows?.length === 0 ? <p className="pad muted">{isPast ? t('Nothing was wrong since the start.') : t('Nothing is wrong.')}</p> : (
          <Table name={t('Alerts')} rows={rows} keyOf={(alert) => alert.rule + alert.series + alert.since} columns={[
            { title: t('Alert'), show: (alert) => <span className="bar"><span className={alert.severity === 'critical' ? 'bad' : 'warn'}><Icon of="warn" /></span><b className="strong" translate="no">{alert.rule}</b></span> },
            { title: t('State'), show: (alert) => t(alert.state) },
            { title: t('Series'), show: (alert) => <span translate="no">{alert.series}</span> },
            { title: t('Value'), number: true, show: (alert) => <span translate="no">{decimal(alert.value)}, {alert.limit}</span> },
            { title: t('Since'), show: (alert) => clock(alert.since) },
            { title: t('What to do'), className: 'words', show: (alert) => <span translate="no">{alert.fix}</span> },
            isPast
              ? { title: t('Until'), show: (alert) => alert.until && clock(alert.until) }
              : { title: t('Silence'), show: (alert) => <button type="button" className="link" disabled={!alters} onClick={() => void silence(alert)}>{alert.silent_until ? t('Silent until {{time}}. End', { time: clock(alert.silent_until) }) : t('Silent for 2 h')}</button> },
          ]} />
        )}
      </Answered>
    </section>
  )
}

function Rules() {
  const { t } = useTranslation()
  const alters = useMay()('ALTER_CONFIGS')
  const rules = useAsk<List<Rule>>('v1/alert-rules', 30)
  const [edited, edit] = useState<Rule | 'new' | null>(null)
  return (
    <section className="panel">
      <header><h2>{t('Rules')}</h2>{alters && <button type="button" className="btn main" onClick={() => edit('new')}>{t('New rule…')}</button>}</header>
      <Answered error={rules.error} retry={rules.refetch}>
        <Table name={t('Rules')} rows={rules.data?.items} keyOf={(rule) => rule.name} columns={[
          { title: t('Name'), show: (rule) => <b className={rule.off ? 'muted' : 'strong'} translate="no">{rule.name}</b> },
          { title: t('Series'), show: (rule) => <span translate="no">{rule.series}</span> },
          { title: t('Limit'), show: (rule) => (rule.above !== undefined ? t('above {{value}}', { value: rule.above }) : t('below {{value}}', { value: rule.below })) },
          { title: t('For'), show: (rule) => <span translate="no">{rule.for}</span> },
          { title: t('Severity'), show: (rule) => t(rule.severity) },
          { title: t('What to do'), className: 'words', show: (rule) => <span className="muted" translate="no">{rule.about}</span> },
          { title: t('Change'), show: (rule) => <button type="button" className="link" aria-label={t('Change {{name}}', { name: rule.name })} disabled={!alters} onClick={() => edit(rule)}>{rule.off ? t('rests') : t('Change…')}</button> },
        ]} />
      </Answered>
      {edited && <EditRule rule={edited === 'new' ? null : edited} onClose={() => edit(null)} />}
    </section>
  )
}

function EditRule({ rule, onClose }: { rule: Rule | null; onClose: () => void }) {
  const { t } = useTranslation()
  const tell = useTell()
  const client = useQueryClient()
  const names = useAsk<{ names: string[] }>('v1/history', 60)
  const [name, rename] = useState(rule?.name ?? '')
  const [series, watch] = useState(rule?.series ?? '')
  const [side, turn] = useState<'above' | 'below'>(rule?.below !== undefined ? 'below' : 'above')
  const [limit, bound] = useState(String(rule?.above ?? rule?.below ?? ''))
  const [lasts, last] = useState(rule?.for ?? '5m')
  const [severity, grade] = useState<Rule['severity']>(rule?.severity ?? 'warning')
  const [about, say] = useState(rule?.about ?? '')
  const [isOff, rest] = useState(rule?.off ?? false)
  const [fired, replay] = useState<string | null>(null)
  const body = { series, [side]: Number(limit), for: lasts, severity, about, off: isOff, to: rule?.to ?? [] }
  const path = `v1/alert-rules/${encodeURIComponent(name || 'new')}`
  const isReady = name !== '' && series !== '' && limit !== '' && !Number.isNaN(Number(limit))
  const save = async () => {
    await ask(path, { method: 'PUT', body })
    tell(t('Changed {{name}}.', { name }))
    await client.invalidateQueries()
  }
  const remove = async () => {
    await ask(path, { method: 'DELETE' })
    await client.invalidateQueries()
    onClose()
  }
  const test = async () => {
    const answer = await ask<List<{ time: string }>>(`${path}/test`, { method: 'POST', body }).catch((error: Failure) => error.message)
    replay(typeof answer === 'string' ? answer : t('Would have fired {{count, number}} times in the last day.', { count: answer.total }))
  }
  return (
    <Dialog title={rule ? t('Change {{name}}', { name: rule.name }) : t('New rule')} action={t('Save')} onClose={onClose} onDone={save} isReady={isReady}>
      <Field name={t('Name')}><input autoFocus={!rule} value={name} disabled={rule !== null} autoComplete="off" onChange={(event) => rename(event.target.value)} /></Field>
      <Field name={t('Series')} help={t('* stands for anything: groups/*/lag_seconds')}>
        <input value={series} list="series" autoComplete="off" onChange={(event) => watch(event.target.value)} />
      </Field>
      <datalist id="series">{names.data?.names.map((one) => <option key={one}>{one}</option>)}</datalist>
      <div className="bar wrap">
        <Choice name={t('Side')} value={side} onChange={turn} all={{ above: t('above'), below: t('below') }} />
        <label className="field" style={{ width: 120 }}><span className="unseen">{t('Limit')}</span><input value={limit} inputMode="decimal" onChange={(event) => bound(event.target.value)} /></label>
        <label className="field" style={{ width: 96 }}><span>{t('for')}</span><input value={lasts} onChange={(event) => last(event.target.value)} /></label>
        <Choice name={t('Severity')} value={severity} onChange={grade} all={{ warning: t('warning'), critical: t('critical') }} />
        <label className="bar"><input type="checkbox" checked={isOff} onChange={(event) => rest(event.target.checked)} />{t('rests')}</label>
      </div>
      <Field name={t('What to do')}><input value={about} onChange={(event) => say(event.target.value)} /></Field>
      <p className="bar">
        <button type="button" className="btn" disabled={!isReady} onClick={() => void test()}>{t('Try it on the last day')}</button>
        <span className="muted grow" role="status">{fired}</span>
        {rule && !rule.built_in && <button type="button" className="btn danger" onClick={() => void remove()}>{t('Delete')}</button>}
      </p>
    </Dialog>
  )
}

const kinds: Record<string, { title: string; fields: Record<string, string> }> = {
  webhook: { title: 'Webhook', fields: { url: 'https://example.com/alerts' } },
  slack: { title: 'Slack, Mattermost', fields: { url: 'https://hooks.slack.com/services/…' } },
  alertmanager: { title: 'Alertmanager', fields: { url: 'http://alertmanager:9093' } },
  pagerduty: { title: 'PagerDuty', fields: { key: '{secret:pagerduty}' } },
  template: { title: 'Short message', fields: { url: 'https://example.com/send', body: '{"to":"+49…","text":"{text}"}' } },
  mail: { title: 'Mail', fields: { server: 'mail.example.com:587', from: 'rapidmq@example.com', to: 'night@example.com', user: '', password: '{secret:mail}' } },
}

function Sinks() {
  const { t } = useTranslation()
  const tell = useTell()
  const client = useQueryClient()
  const sinks = useAsk<List<Sink>>('v1/sinks', 10)
  const [isNew, create] = useState(false)
  const where = (sink: Sink) => String(sink.url ?? sink.server ?? '')
  const act = async (sink: Sink, method: 'POST' | 'DELETE') => {
    const path = `v1/sinks/${encodeURIComponent(sink.name)}${method === 'POST' ? '/test' : ''}`
    await ask(path, { method }).then(() => tell(t('Done.')), (error: Failure) => tell(error.message))
    await client.invalidateQueries()
  }
  return (
    <section className="panel">
      <header><h2>{t('Who is told')}</h2><button type="button" className="btn main" onClick={() => create(true)}>{t('New sink…')}</button></header>
      <Answered error={sinks.error} retry={sinks.refetch}>
        {sinks.data?.items.length === 0 ? <p className="pad muted">{t('Nobody is told yet: alerts stand on this page and in the log.')}</p> : (
          <Table name={t('Who is told')} rows={sinks.data?.items} keyOf={(sink) => sink.name} columns={[
            { title: t('Name'), show: (sink) => <b className="strong" translate="no">{sink.name}</b> },
            { title: t('Kind'), show: (sink) => t(kinds[sink.kind]?.title ?? sink.kind) },
            { title: t('Where'), clip: true, show: (sink) => <span translate="no">{where(sink)}</span> },
            { title: t('Last message'), className: 'words', show: (sink) => (sink.error ? <span className="bad" translate="no">{sink.error}</span> : <span className="muted">—</span>) },
            { title: t('Test'), show: (sink) => <button type="button" className="link" aria-label={t('Test {{name}}', { name: sink.name })} onClick={() => void act(sink, 'POST')}>{t('Test')}</button> },
            { title: t('Delete'), show: (sink) => <button type="button" className="link" aria-label={t('Delete {{name}}', { name: sink.name })} onClick={() => void act(sink, 'DELETE')}>{t('Delete')}</button> },
          ]} />
        )}
      </Answered>
      {isNew && <NewSink onClose={() => create(false)} />}
    </section>
  )
}

function NewSink({ onClose }: { onClose: () => void }) {
  const { t } = useTranslation()
  const client = useQueryClient()
  const [name, rename] = useState('')
  const [kind, choose] = useState('webhook')
  const [values, fill] = useState<Record<string, string>>({})
  const fields = kinds[kind]?.fields ?? {}
  const save = async () => {
    const given = Object.entries(fields).map(([field]) => [field, values[field] ?? '']).filter(([, value]) => value !== '')
    const body: Record<string, unknown> = { kind, ...Object.fromEntries(given) }
    if (kind === 'mail') body.to = (values.to ?? '').split(',').map((one) => one.trim())
    await ask(`v1/sinks/${encodeURIComponent(name)}`, { method: 'PUT', body })
    await client.invalidateQueries()
  }
  return (
    <Dialog title={t('New sink')} action={t('Save')} onClose={onClose} onDone={save} isReady={name !== ''} note={t('Secrets stand in files: {secret:NAME} is one of the folder alerts.secrets.')}>
      <div className="halves">
        <Field name={t('Name')}><input autoFocus value={name} autoComplete="off" onChange={(event) => rename(event.target.value)} /></Field>
        <Field name={t('Kind')}><select value={kind} onChange={(event) => choose(event.target.value)}>{Object.entries(kinds).map(([key, { title }]) => <option key={key} value={key}>{t(title)}</option>)}</select></Field>
      </div>
      {Object.entries(fields).map(([field, example]) => (
        <label key={kind + field}><span className="label" translate="no">{field}</span><span className="field"><input value={values[field] ?? ''} placeholder={example} autoComplete="off" onChange={(event) => fill({ ...values, [field]: event.target.value })} /></span></label>
      ))}
    </Dialog>
  )
}
