// The schema registry: its subjects, each version, and the way to the next one.
import { useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import { useTranslation } from 'react-i18next'
import { ask, useAsk } from '../api'
import { useView } from '../frame/view'
import { Choice, Dialog, Field } from '../parts/Dialog'
import { Icon } from '../parts/Icon'
import { Json } from '../parts/Json'
import { Answered, Command } from '../parts/said'
import { Filter, Pages, Table } from '../parts/Table'

const languages = { AVRO: 'Avro', PROTOBUF: 'Protobuf', JSON: 'JSON Schema' }
type Language = keyof typeof languages
interface Row { subject: string; version: number; id: number; schemaType?: Language }
interface Version extends Row { schema: string; references?: { name: string; subject: string; version: number }[] }

const levels = ['BACKWARD', 'BACKWARD_TRANSITIVE', 'FORWARD', 'FORWARD_TRANSITIVE', 'FULL', 'FULL_TRANSITIVE', 'NONE']
const ROWS = 100
const at = (kind: string, subject: string) => `v1/registry/${kind}/${encodeURIComponent(subject)}`

/** Makes a change, and then shows the new state. */
function useChange() {
  const client = useQueryClient()
  return async (path: string, method: string, body?: unknown) => {
    await ask(path, { method, body })
    void client.invalidateQueries({ queryKey: ['ask'] })
  }
}

export function Schemas() {
  const { t } = useTranslation()
  const [view, set] = useView()
  const [isAdding, add] = useState(false)
  const asked = useAsk<Row[]>('v1/registry/schemas?latestOnly=true&omitSchema=true', 15)
  const all = asked.data
  const parts = (view.q ?? '').split('*').map((part) => part.replace(/[^\w]/g, '\\$&'))
  const pattern = new RegExp(parts.length > 1 ? `^${parts.join('.*')}$` : parts.join(''), 'i')
  const found = all?.filter((row) => pattern.test(row.subject))
  const page = Number(view.page ?? 1)
  const picked = all?.find((row) => row.subject === view.subject)
  return (
    <div className="stack">
      <div className="head" style={{ margin: 0 }}>
        <h1 className="grow">{t('Schemas')}</h1>
        <button type="button" className="btn main" onClick={() => add(true)}>{t('New subject…')}</button>
      </div>
      <Filter value={view.q ?? ''} onChange={(q) => set({ q, page: undefined })} said={all ? t('{{shown, number}} of {{all, number}}', { shown: found?.length, all: all.length }) : ''} />
      <div className={picked ? 'messages open' : 'messages'}>
        <section className="panel">
          <Answered error={asked.error} retry={asked.refetch}>
            {all?.length === 0 ? (
              <div className="pad stack">
                <h2>{t('No schemas yet')}</h2>
                <p className="muted">{t('Give your serializers this address as their schema registry, or register a file.')}</p>
                <Command>rapidmq schema add orders-value order.avsc</Command>
              </div>
            ) : (
              <Table name={t('Schemas')} rows={found?.slice((page - 1) * ROWS, page * ROWS)} keyOf={(row) => row.subject} picked={view.subject ?? null}
                onPick={(row) => set({ subject: row === picked ? undefined : row.subject, version: undefined })} columns={[
                  { title: t('Subject'), clip: true, show: (row) => <span translate="no">{row.subject}</span> },
                  { title: t('Schema type'), className: 'roomy', show: (row) => <span className="tag" translate="no">{languages[row.schemaType ?? 'AVRO']}</span> },
                  { title: t('Latest version'), number: true, className: 'roomy', show: (row) => row.version },
                  { title: t('Schema id'), number: true, className: 'roomy', show: (row) => row.id },
                ]} />
            )}
            <Pages page={page} next={(found?.length ?? 0) > page * ROWS ? page + 1 : null} onPage={(next) => set({ page: String(next) })} />
          </Answered>
        </section>
        {picked && <Details key={picked.subject} subject={picked.subject} version={view.version ?? String(picked.version)} />}
      </div>
      {isAdding && <Register onClose={() => add(false)} />}
    </div>
  )
}

function Details({ subject, version }: { subject: string; version: string }) {
  const { t } = useTranslation()
  const [, set] = useView()
  const change = useChange()
  const [action, act] = useState<'register' | 'level' | 'delete' | null>(null)
  const path = `${at('subjects', subject)}/versions/${encodeURIComponent(version)}`
  const asked = useAsk<Version>(path, 60)
  const versions = useAsk<number[]>(`${at('subjects', subject)}/versions`, 15).data
  const level = useAsk<{ compatibilityLevel: string }>(`${at('config', subject)}?defaultToGlobal=true`, 15).data?.compatibilityLevel
  const mode = useAsk<{ mode: string }>(`${at('mode', subject)}?defaultToGlobal=true`, 15).data?.mode
  const [chosen, choose] = useState<string>()
  const shown = asked.data
  const close = () => act(null)
  return (
    <aside className="panel" aria-label={t('Schema')}>
      <header>
        <h2 className="grow cropped" translate="no">{subject}</h2>
        <button type="button" className="btn bare icon" aria-label={t('Close')} onClick={() => set({ subject: undefined, version: undefined })}><Icon of="close" /></button>
      </header>
      <Answered error={asked.error} retry={asked.refetch}>
        <dl className="pairs" style={{ padding: '12px 16px', alignItems: 'center' }}>
          <dt>{t('Version')}</dt>
          <dd><span className="field"><select aria-label={t('Version')} value={version} onChange={(event) => set({ version: event.target.value })}>{versions?.map((one) => <option key={one}>{one}</option>)}</select></span></dd>
          <dt>{t('Schema id')}</dt><dd>{shown?.id}</dd>
          <dt>{t('Compatibility')}</dt><dd translate="no">{level}</dd>
          <dt>{t('Mode')}</dt><dd translate="no">{mode}</dd>
          {shown?.references?.map((one, index) => [
            <dt key={`n${index}`}>{t('Refers to')}</dt>,
            <dd key={`v${index}`}><button type="button" className="link" translate="no" onClick={() => set({ subject: one.subject, version: String(one.version) })}>{one.subject} @ {one.version}</button></dd>,
          ])}
        </dl>
        <pre className="mono below" tabIndex={0} translate="no" style={{ paddingBlockStart: 12 }}>{shown && (shown.schemaType === 'PROTOBUF' ? shown.schema : <Json text={shown.schema} isTall />)}</pre>
      </Answered>
      <footer className="bar wrap pad below">
        <button type="button" className="btn danger" onClick={() => act('delete')}>{t('Delete…')}</button>
        <span className="grow" />
        <button type="button" className="btn" disabled={!level} onClick={() => { choose(level); act('level') }}>{t('Compatibility…')}</button>
        <button type="button" className="btn" disabled={!shown} onClick={() => act('register')}>{t('New version…')}</button>
      </footer>
      {action === 'register' && shown && <Register from={shown} onClose={close} />}
      {action === 'level' && (
        <Dialog title={t('Compatibility')} action={t('Apply')} onClose={close} onDone={() => change(at('config', subject), 'PUT', { compatibility: chosen })}>
          <Field name={subject} help={t('BACKWARD: a new schema reads old data. FORWARD: old schemas read new data. FULL: both. TRANSITIVE: against all versions.')}>
            <select value={chosen} translate="no" onChange={(event) => choose(event.target.value)}>{levels.map((one) => <option key={one}>{one}</option>)}</select>
          </Field>
        </Dialog>
      )}
      {action === 'delete' && (
        <Dialog title={t('Delete version {{version}}', { version })} action={t('Delete')} destroys={subject} onClose={close} onDone={() => change(path, 'DELETE').then(() => set({ version: undefined }))}>
          <p>{t('Its records stay readable. Topics that check schemas refuse new ones.')}</p>
        </Dialog>
      )}
    </aside>
  )
}

/** The first version of a subject, or the next one, which begins as a copy and keeps the references. */
function Register({ from, onClose }: { from?: Version; onClose: () => void }) {
  const { t } = useTranslation()
  const [, set] = useView()
  const change = useChange()
  const [subject, name] = useState(from?.subject ?? '')
  const [language, speak] = useState(from?.schemaType ?? 'AVRO')
  const [schema, write] = useState(from?.schema ?? '')
  const register = async () => {
    await change(`${at('subjects', subject)}/versions`, 'POST', { schema, schemaType: language, references: from?.references })
    set({ subject, version: undefined })
  }
  return (
    <Dialog title={t('Register a schema')} action={t('Register')} isReady={subject !== '' && schema.trim() !== ''} onClose={onClose} onDone={register}>
      <Field name={t('Subject')}><input value={subject} readOnly={from !== undefined} placeholder="orders-value" spellCheck={false} onChange={(event) => name(event.target.value)} /></Field>
      <Choice name={t('Schema type')} value={language} all={languages} onChange={speak} />
      <label><span className="label">{t('Schema')}</span><span className="field area"><textarea translate="no" rows={12} value={schema} spellCheck={false} onChange={(event) => write(event.target.value)} /></span></label>
    </Dialog>
  )
}
