// Configuration keys: what holds, where it comes from, and changing it.
import { useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import { useTranslation } from 'react-i18next'
import { ask, type Changed, type Config, type Failure } from '../api'
import { useTell } from '../frame/toasts'
import { useView } from '../frame/view'
import { bytes, duration } from '../format'
import { Dialog, Field } from './Dialog'
import { usePlan } from './plan'
import { Answered, Command, Plan, Refusal } from './said'
import { Filter, Table } from './Table'

/** `604800000` says more as `7 d`. */
function inWords(name: string, value: string | null): string {
  const number = Number(value)
  if (!value || !Number.isFinite(number) || number <= 0 || number > 1e15) return ''
  if (name.endsWith('.ms')) return duration(number / 1000)
  if (name.endsWith('.bytes') && number >= 1024) return bytes(number)
  return ''
}

const Shown = ({ config, value }: { config: Config; value: string | null }) => (
  <span translate="no">{value === null || value === '' ? <span className="muted">—</span> : value} <span className="muted">{inWords(config.name, value) && `(${inWords(config.name, value)})`}</span></span>
)

interface Props { configs: Config[] | undefined; error: Failure | null; retry: () => void; change: { isAllowed: boolean; path: string; wrap: (values: Record<string, string | null>) => unknown; command: (name: string, value: string | null) => string } }

export function Settings({ configs, error, retry, change }: Props) {
  const { t } = useTranslation()
  const [view, set] = useView()
  const [edited, edit] = useState<Config | null>(null)
  const onlyChanged = view.changed === 'true'
  const fits = (config: Config) => (!view.q || (config.name + config.about).toLowerCase().includes(view.q.toLowerCase())) && (!onlyChanged || config.source !== 'default')
  const rows = configs?.filter(fits)
  return (
    <div className="stack">
      <Filter value={view.q ?? ''} onChange={(q) => set({ q })} said={configs ? t('{{shown, number}} of {{count, number}} keys', { shown: rows?.length ?? 0, count: configs.length }) : ''}>
        <label className="bar"><input type="checkbox" checked={onlyChanged} onChange={(event) => set({ changed: event.target.checked ? 'true' : undefined })} />{t('only what differs from the default')}</label>
      </Filter>
      <section className="panel">
        <Answered error={error} retry={retry}>
          <Table name={t('Configuration')} rows={rows} keyOf={(config) => config.name} columns={[
            { title: t('Key'), show: (config) => <b className="strong" translate="no">{config.name}</b> },
            { title: t('Value'), show: (config) => <Shown config={config} value={config.value} /> },
            { title: t('From'), show: (config) => <span className={config.source === 'default' ? 'muted' : undefined}>{t(config.source)}</span> },
            { title: t('Default'), show: (config) => config.source !== 'default' && <span className="muted"><Shown config={config} value={config.default} /></span> },
            { title: t('Meaning'), className: 'words', show: (config) => <span className="muted" translate="no">{config.about}</span> },
            { title: t('Change'), show: (config) => (config.changes === 'now' ? <button type="button" className="link" disabled={!change.isAllowed} onClick={() => edit(config)} aria-label={t('Change {{name}}', { name: config.name })}>{t('Change…')}</button> : <span className="muted">{t('at start')}</span>) },
          ]} />
        </Answered>
      </section>
      {edited && <Edit config={edited} change={change} onClose={() => edit(null)} />}
    </div>
  )
}

function Edit({ config, change, onClose }: { config: Config; change: Props['change']; onClose: () => void }) {
  const { t } = useTranslation()
  const tell = useTell()
  const client = useQueryClient()
  const [value, set] = useState(config.value ?? '')
  const [isDefault, reset] = useState(false)
  const next = isDefault ? null : value
  const isSame = !isDefault && value === (config.value ?? '')
  const body = change.wrap({ [config.name]: next })
  const { plan, problem } = usePlan(change.path, 'PATCH', isSame ? null : body)
  const apply = async () => {
    const done = await ask<Changed>(change.path, { method: 'PATCH', body })
    tell(t('Changed {{name}}.', { name: config.name }), done.change)
    await client.invalidateQueries()
  }
  return (
    <Dialog title={t('Change {{name}}', { name: config.name })} action={t('Apply')} onClose={onClose} onDone={apply} isReady={!isSame && plan !== null} note={t('You can undo this for 10 min.')}>
      <p className="muted" translate="no">{config.about}</p>
      <Field name={t('Value')} help={isDefault ? '' : inWords(config.name, value)}><input autoFocus value={isDefault ? (config.default ?? '') : value} disabled={isDefault} autoComplete="off" onChange={(event) => set(event.target.value)} /></Field>
      <label className="bar"><input type="checkbox" checked={isDefault} onChange={(event) => reset(event.target.checked)} />{t('back to the default')}</label>
      {problem && <Refusal problem={problem} />}
      {plan && !problem && <Plan steps={plan.plan} />}
      {!isSame && <Command>{change.command(config.name, next)}</Command>}
    </Dialog>
  )
}
