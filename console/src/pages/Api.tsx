// Every operation of the broker's HTTP interface: what it does, what it takes, and trying it.
import { useState, type FormEvent } from 'react'
import { useTranslation } from 'react-i18next'
import { query, useAsk } from '../api'
import { useMe } from '../frame/me'
import { useView } from '../frame/view'
import { home } from '../home'
import { Answered, Command } from '../parts/said'
import { Filter } from '../parts/Table'
import { quoted } from './topic/values'

interface Parameter { name: string; in: 'path' | 'query'; description?: string; schema: { enum?: string[]; type: string } }
interface Operation {
  tags: string[]; operationId: string; summary: string; parameters?: Parameter[]; 'x-needs'?: string
  requestBody?: { content: Record<string, { schema: { $ref?: string } }> }
}
interface Document { paths: Record<string, Record<string, Operation>>; tags: { name: string }[] }
interface Found { method: string; path: string; operation: Operation }

const examples: Record<string, unknown> = {
  NewTopic: { name: 'orders', partitions: 3, configs: { 'retention.ms': 3600000 } }, TopicChanges: { configs: { 'retention.ms': 3600000 } },
  Acl: { principal: 'User:anna', operation: 'READ', type: 'topic', name: 'orders' }, NewToken: { ttl: '30d', roles: ['consumer'] },
  QueueRules: { dead_letters: 'dlq.orders', backoff: '1s' }, QueueStart: { at: 'start' }, Verdicts: { accept: [] }, Replay: { append: false },
  NewSchema: { schema: '"string"' }, NewSchemaConfig: { compatibility: 'BACKWARD' }, SchemaMode: { mode: 'READWRITE' },
  Move: { to: '@-1h' }, Purge: { before: 'end', after: '10m' }, NewRecords: { records: [{ key: 'k', value: { px: 101.5 } }] }, Settings: { 'log.retention.ms': '604800000' },
}

export function Api() {
  const { t } = useTranslation()
  const [view, set] = useView()
  const api = useAsk<Document>('openapi.json', 3600)
  const all: Found[] = Object.entries(api.data?.paths ?? {}).flatMap(([path, methods]) => Object.entries(methods).map(([method, operation]) => ({ method: method.toUpperCase(), path, operation })))
  const wanted = (view.q ?? '').toLowerCase()
  const found = all.filter((one) => `${one.method} ${one.path} ${one.operation.summary}`.toLowerCase().includes(wanted))
  return (
    <div className="stack">
      <div className="head" style={{ margin: 0 }}><h1 className="grow">{t('API')}</h1><a className="link" href="openapi.json" translate="no">openapi.json</a></div>
      <Filter value={view.q ?? ''} onChange={(q) => set({ q })} said={t('{{shown, number}} of {{count, number}} operations', { shown: found.length, count: all.length })} />
      <Answered error={api.error} retry={api.refetch}>
        {api.data?.tags.map((tag) => {
          const own = found.filter((one) => one.operation.tags[0] === tag.name)
          return own.length > 0 && (
            <section className="panel" key={tag.name}>
              <header><h2>{t(tag.name)}</h2></header>
              {own.map((one) => <One key={one.operation.operationId} found={one} isOpen={view.operation === one.operation.operationId} onToggle={(isOpen) => set({ operation: isOpen ? one.operation.operationId : undefined })} />)}
            </section>
          )
        })}
      </Answered>
    </div>
  )
}

function One({ found, isOpen, onToggle }: { found: Found; isOpen: boolean; onToggle: (isOpen: boolean) => void }) {
  return (
    <details open={isOpen} onToggle={(event) => event.currentTarget.open !== isOpen && onToggle(event.currentTarget.open)} style={{ borderBlockStart: '1px solid var(--hair)' }}>
      <summary style={{ padding: '6px 16px', cursor: 'pointer' }}><code translate="no">{found.method} {found.path}</code> <span className="muted" translate="no">{found.operation.summary}</span></summary>
      {isOpen && <Try found={found} />}
    </details>
  )
}

function Try({ found: { method, path, operation } }: { found: Found }) {
  const { t } = useTranslation()
  const user = useMe()?.user
  const schema = operation.requestBody?.content['application/json']?.schema.$ref?.split('/').pop()
  const [values, set] = useState<Record<string, string>>(operation.parameters?.some((one) => one.name === 'dry_run') ? { dry_run: 'true' } : {})
  const [body, write] = useState(schema ? JSON.stringify(examples[schema] ?? {}, null, 2) : '')
  const [answer, answered] = useState<{ status: string; text: string } | null>(null)
  const parameters = operation.parameters ?? []
  const filled = parameters.filter((one) => one.in === 'path').reduce((address, one) => address.replace(`{${one.name}}`, encodeURIComponent(values[one.name] || one.name.toUpperCase())), path)
  const asked = query(Object.fromEntries(parameters.filter((one) => one.in === 'query').map((one) => [one.name, values[one.name]])))
  const address = new URL(filled.slice(1) + asked, home).href
  const isReady = parameters.every((one) => one.in !== 'path' || values[one.name])
  const json = schema ? ` -H 'Content-Type: application/json' -d ${quoted(body.replace(/\s*\n\s*/g, ''))}` : ''
  const send = async (event: FormEvent) => {
    event.preventDefault()
    const response = await fetch(address, { method, ...(schema ? { body, headers: { 'content-type': 'application/json', accept: 'application/json' } } : { headers: { accept: 'application/json' } }) })
    answered({ status: `${response.status} ${response.statusText}`, text: (await response.text()).slice(0, 100_000) })
  }
  return (
    <form className="pad stack" onSubmit={(event) => void send(event)}>
      {user && operation['x-needs'] && operation['x-needs'] !== 'login' && <p className="muted">{t('This needs the right {{right}}.', { right: operation['x-needs'] })}</p>}
      {parameters.map((one) => (
        <label key={one.name} className="bar"><b className="strong" style={{ width: 96 }} translate="no">{one.name}</b>
          <span className="field" style={{ width: 240 }}>
            {one.schema.enum || one.schema.type === 'boolean' ? (
              <select translate="no" value={values[one.name] ?? ''} onChange={(event) => set({ ...values, [one.name]: event.target.value })}><option value="" />{(one.schema.enum ?? ['true', 'false']).map((word) => <option key={word}>{word}</option>)}</select>
            ) : <input value={values[one.name] ?? ''} autoComplete="off" onChange={(event) => set({ ...values, [one.name]: event.target.value })} />}
          </span>
          <span className="muted" translate="no">{one.description}</span>
        </label>
      ))}
      {schema && <label><span className="label">{t('Body')}</span><span className="field area"><textarea translate="no" value={body} spellCheck={false} onChange={(event) => write(event.target.value)} /></span></label>}
      <Command>{`curl ${user ? `-u ${quoted(user)} ` : ''}${method === 'GET' ? '' : `-X ${method} `}${quoted(address)}${json}`}</Command>
      <p><button type="submit" className="btn main" disabled={!isReady}>{t('Send')}</button></p>
      {answer && <><p role="status"><b className="strong">{answer.status}</b></p><pre className="mono" translate="no" style={{ maxHeight: 400, overflow: 'auto', whiteSpace: 'pre-wrap', overflowWrap: 'anywhere' }}>{answer.text}</pre></>}
    </form>
  )
}
