// Every topic, sorted and filtered by the broker, a page at a time.
import { useQueryClient } from '@tanstack/react-query'
import { Link, useNavigate } from '@tanstack/react-router'
import { useState } from 'react'
import { useTranslation } from 'react-i18next'
import { ask, query, useAsk, type Page, type Topic } from '../api'
import { useTell } from '../frame/toasts'
import { useView } from '../frame/view'
import { ago, bytes, count } from '../format'
import { Total } from '../parts/brokers'
import { Dialog, Field } from '../parts/Dialog'
import { Amount, Answered, Command } from '../parts/said'
import { Filter, Pages, Table, type Column } from '../parts/Table'
import { ViewTag } from './topic/Shows'

export function Topics() {
  const { t } = useTranslation()
  const [view, set] = useView()
  const [isNew, create] = useState(false)
  const sort = view.sort ?? 'name'
  const page = Number(view.page ?? 1)
  const topics = useAsk<Page<Topic>>(`v1/topics${query({ q: view.q, sort, page, limit: 100, internal: view.internal })}`)
  const rate = (value: number) => t('{{size}}/s', { size: bytes(value) })
  // A view stores nothing, and its traffic counts for its source.
  const stored = (column: Column<Topic>): Column<Topic> => ({ ...column, show: (topic) => (topic.view ? null : column.show(topic)) })
  const columns: Column<Topic>[] = [
    { title: t('Name'), sort: 'name', show: (topic) => <><Link to="/topics/$topic" params={{ topic: topic.name }} translate="no">{topic.name}</Link>{topic.view && <> <ViewTag view={topic.view} /></>}</> },
    { title: t('Partitions'), number: true, sort: 'partitions', show: (topic) => count(topic.partitions) },
    stored({ title: t('Records'), number: true, sort: 'records', show: (topic) => <Total of={topic}>{count(topic.records)}</Total> }),
    stored({ title: t('Records/s'), number: true, show: (topic) => <Amount of={topic.records_in_per_second} why={t('measured after a few seconds')} /> }),
    stored({ title: t('In'), number: true, sort: 'bytes_in_per_second', show: (topic) => <Amount of={topic.bytes_in_per_second} show={rate} why={t('measured after a few seconds')} /> }),
    stored({ title: t('Out'), number: true, show: (topic) => <Amount of={topic.bytes_out_per_second} show={rate} why={t('measured after a few seconds')} /> }),
    stored({ title: t('Size'), number: true, sort: 'size_bytes', show: (topic) => <Total of={topic}>{bytes(topic.size_bytes)}</Total> }),
    stored({ title: t('Newest'), number: true, sort: 'newest', show: (topic) => (topic.newest === null && topic.unknown_partitions > 0 ? <Amount of={null} /> : ago(topic.newest)) }),
    { title: t('Groups'), number: true, sort: 'groups', show: (topic) => <Amount of={topic.groups} why={t('groups are being read')} /> },
  ]
  const said = topics.data ? t('{{shown, number}} of {{count, number}} topics', { shown: topics.data.total, count: topics.data.of }) : ''
  return (
    <div className="stack">
      <div className="head" style={{ margin: 0 }}><h1 className="grow">{t('Topics')}</h1></div>
      <Filter value={view.q ?? ''} onChange={(q) => set({ q, page: undefined })} said={said}>
        <label className="bar"><input type="checkbox" checked={view.internal === 'true'} onChange={(event) => set({ internal: event.target.checked ? 'true' : undefined })} />{t('internal ones, too')}</label>
        <button type="button" className="btn main" onClick={() => create(true)}>{t('New topic…')}</button>
      </Filter>
      <section className="panel">
        <Answered error={topics.error} retry={topics.refetch}>
          {topics.data?.of === 0 ? (
            <div className="pad stack">
              <h2>{t('No topics yet')}</h2>
              <p className="muted">{t('A topic keeps records in order, in partitions that many readers share.')}</p>
              <Command>rapidmq topic create orders --partitions 12</Command>
            </div>
          ) : <Table name={t('Topics')} columns={columns} rows={topics.data?.items} keyOf={(topic) => topic.name} sort={sort} onSort={(next) => set({ sort: next, page: undefined })} isOld={topics.isPlaceholderData} />}
          <Pages page={page} next={topics.data?.next} onPage={(next) => set({ page: String(next) })} />
        </Answered>
      </section>
      {isNew && <NewTopic onClose={() => create(false)} />}
    </div>
  )
}

const keeps: Record<string, string> = {
  '': 'as the broker does', '3600000': '1 hour', '86400000': '1 day', '604800000': '7 days', '2592000000': '30 days', '-1': 'for ever',
}

function NewTopic({ onClose }: { onClose: () => void }) {
  const { t } = useTranslation()
  const navigate = useNavigate()
  const client = useQueryClient()
  const tell = useTell()
  const [name, rename] = useState('')
  const [partitions, divide] = useState('1')
  const [retention, keep] = useState('')
  const isWrong = name !== '' && !/^[a-zA-Z0-9._-]{1,249}$/.test(name)
  const configs = retention ? { 'retention.ms': retention } : {}
  const create = async () => {
    await ask('v1/topics', { method: 'POST', body: { name, partitions: Number(partitions), configs } })
    tell(t('Created {{name}}.', { name }))
    await client.invalidateQueries()
    await navigate({ to: '/topics/$topic', params: { topic: name } })
  }
  const command = `rapidmq topic create ${name || 'NAME'} --partitions ${partitions}${retention && ` --config retention.ms=${retention}`}`
  return (
    <Dialog title={t('New topic')} action={t('Create')} onClose={onClose} onDone={create} isReady={name !== '' && !isWrong && Number(partitions) > 0}>
      <Field name={t('Name')} isWrong={isWrong} help={isWrong ? t('Letters, digits, dots, dashes and underscores.') : ''}><input autoFocus value={name} autoComplete="off" onChange={(event) => rename(event.target.value)} /></Field>
      <div className="halves">
        <Field name={t('Partitions')} help={t('As many consumers of a group can share the work. There can be more later, never fewer.')}><input type="number" min="1" value={partitions} onChange={(event) => divide(event.target.value)} /></Field>
        <Field name={t('Keeps records')}>
          <select value={retention} onChange={(event) => keep(event.target.value)}>{Object.entries(keeps).map(([value, title]) => <option key={value} value={value}>{t(title)}</option>)}</select>
        </Field>
      </div>
      <Command>{command}</Command>
    </Dialog>
  )
}
