// Records of a topic: the newest, from a place on, found by a filter, or as they come.
import { useEffect, useState, type FormEvent } from 'react'
import { useTranslation } from 'react-i18next'
import { query, useAsk, type Entries, type Entry, type Topic, type Value } from '../../api'
import { useView } from '../../frame/view'
import { bytes, clock, count, duration, short } from '../../format'
import { Json } from '../../parts/Json'
import { Refusal } from '../../parts/said'
import { Table } from '../../parts/Table'
import { idOf, useRecords, type Read } from './reading'
import { Details } from './Details'
import { text } from './values'

const starts: Record<string, string> = { '': 'newest', '@-5m': '5 min ago', '@-1h': '1 hour ago', '@-1d': '1 day ago', start: 'oldest', other: 'another place…' }

/** What stands in a row; the record itself has the rest. */
export const Glance = ({ of }: { of: Value }) =>
  of === null ? <span className="muted">—</span> : of.type === 'json' ? <Json text={of.text.slice(0, 400)} /> : <>{text(of).slice(0, 400)}</>

function Said({ read, isFollowing, filter }: { read: Read; isFollowing: boolean; filter: string }) {
  const { t } = useTranslation()
  const { search, records } = read
  const share = search ? search.scanned_records / Math.max(1, search.of_records) : 0
  return (
    <div className="bar" role="status" style={{ minHeight: 28 }}>
      {search ? (
        <span className="grow"><b className="strong">{t('{{count, number}} found.', { count: search.found })}</b>{' '}
          <span className="muted">
            {t('Searched {{seen}} of {{all}} records, {{bytes}} of {{size}}.', { seen: short(search.scanned_records), all: short(search.of_records), bytes: bytes(search.scanned_bytes), size: bytes(search.of_bytes) })}
            {search.seconds_left !== null && ` ${t('About {{time}} left.', { time: duration(search.seconds_left) })}`}
            {search.ended === 'limit' && ` ${t('There may be more: the filter can be narrower.')}`}
            {search.undecodable > 0 && ` ${t('{{count}} batches could not be opened.', { count: search.undecodable })}`}
          </span>
        </span>
      ) : <span className="grow muted">{isFollowing ? t('Records stand here as they come.') : filter ? t('Searching…') : records.length > 0 && t('{{count, number}} records', { count: records.length })}{read.gone > 0 && ` ${t('{{count, number}} older ones are gone: retention took them.', { count: read.gone })}`}{read.undecodable > 0 && ` ${t('{{count}} batches could not be opened.', { count: read.undecodable })}`}</span>}
      {search && read.isBusy && <progress className="meter" value={share} max={1} aria-label={t('Searched')} />}
      {read.stop && <button type="button" className="btn bare" onClick={read.stop}>{t('Stop')}</button>}
      {search?.ended && read.more && <button type="button" className="btn" onClick={read.more}>{t('Look further back')}</button>}
    </div>
  )
}

export function Messages({ topic, turn, onWrite }: { topic: Topic; turn: number; onWrite: (again: Entry) => void }) {
  const { t } = useTranslation()
  const [view, set] = useView()
  const from = view.from ?? ''
  const filter = view.filter ?? ''
  const isFollowing = view.follow === 'true'
  const [typed, type] = useState(filter)
  const isOther = from !== '' && !(from in starts)
  const [isPlace, place] = useState(isOther)
  const read = useRecords({ topic: topic.name, partitions: topic.partitions, from, only: view.partitions ?? '', filter, isFollowing, turn })
  const listed = read.records.find((record) => idOf(record) === view.record)
  // Somebody was sent the address of a record that is not among those shown.
  const [, partition] = /^(\d+):\d+$/.exec(view.record ?? '') ?? []
  const isElsewhere = partition !== undefined && !listed && !read.isBusy
  const alone = useAsk<Entries>(isElsewhere ? `v1/topics/${encodeURIComponent(topic.name)}/records${query({ cursor: view.record, partitions: partition, max: 1, json: 'text' })}` : null, 3600)
  const picked = listed ?? (isElsewhere ? alone.data?.records.find((record) => idOf(record) === view.record) : undefined)
  useEffect(() => type(filter), [filter])
  const submit = (event: FormEvent) => {
    event.preventDefault()
    set({ filter: typed.trim() })
  }
  const choose = (value: string) => {
    place(value === 'other')
    if (value !== 'other') set({ from: value, record: undefined })
  }
  const step = (by: number) => {
    const at = read.records.findIndex((record) => idOf(record) === view.record) + by
    const next = read.records[at]
    if (next) set({ record: idOf(next) })
  }
  return (
    <>
      <form className="bar wrap" onSubmit={submit}>
        <label className="field"><span>{t('From')}</span>
          <select value={isPlace || isOther ? 'other' : from} disabled={isFollowing} onChange={(event) => choose(event.target.value)}>
            {Object.entries(starts).map(([value, title]) => <option key={value} value={value}>{t(title)}</option>)}
          </select>
        </label>
        {(isPlace || isOther) && !isFollowing && (
          <label className="field" style={{ width: 168 }}><span className="unseen">{t('Place')}</span>
            <input defaultValue={from} placeholder="42, -10, @2026-11-20T10:00" onBlur={(event) => set({ from: event.target.value.trim() })} onKeyDown={(event) => event.key === 'Enter' && set({ from: event.currentTarget.value.trim() })} />
          </label>
        )}
        {topic.partitions > 1 && (
          <label className="field"><span>{t('Partitions')}</span>
            <select value={view.partitions ?? ''} onChange={(event) => set({ partitions: event.target.value, record: undefined })}>
              <option value="">{t('all')}</option>
              {Array.from({ length: Math.min(topic.partitions, 1000) }, (_, at) => <option key={at}>{at}</option>)}
            </select>
          </label>
        )}
        <label className="field mono grow" style={{ minWidth: 200, background: 'var(--surface)' }}><span>{t('Filter')}</span>
          <input value={typed} spellCheck={false} placeholder="value.px>100 key:u-42 header.region:eu -sell" onChange={(event) => type(event.target.value)} />
        </label>
        <button type="submit" className="btn main">{t('Search')}</button>
        <button type="button" className="btn" aria-pressed={isFollowing} onClick={() => set({ follow: isFollowing ? undefined : 'true', record: undefined })}><i className="dot" style={{ background: 'currentColor' }} />{t('Follow')}</button>
      </form>
      <Said read={read} isFollowing={isFollowing} filter={filter} />
      <div className={picked ? 'messages open' : 'messages'}>
        <section className="panel">
          {read.problem && <div className="pad"><Refusal problem={read.problem} /></div>}
          <Table name={t('Records')} rows={!read.records.length && read.isBusy && !isFollowing && !filter ? undefined : read.records} keyOf={idOf} picked={view.record ?? null}
            onPick={(record) => set({ record: idOf(record) === view.record ? undefined : idOf(record) })} columns={[
              { title: t('Time'), show: (record) => (record.timestamp ? clock(record.timestamp, true) : '—') },
              { title: t('P'), number: true, show: (record) => record.partition },
              { title: t('Offset'), number: true, show: (record) => count(record.offset) },
              { title: t('Key'), className: 'mono', show: (record) => <span translate="no"><Glance of={record.key} /></span> },
              { title: t('Value'), className: 'mono', clip: true, show: (record) => (record.value ? <span translate="no"><Glance of={record.value} /></span> : <span className="muted">{t('(tombstone)')}</span>) },
            ]} />
          {read.more && !read.search && <div className="pad"><button type="button" className="btn" disabled={read.isBusy} onClick={read.more}>{read.isForward ? t('Later ones') : t('Older ones')}</button></div>}
        </section>
        {picked && <Details record={picked} topic={topic.name} onClose={() => set({ record: undefined })} onStep={step} onWrite={topic.view ? undefined : () => onWrite(picked)} />}
      </div>
    </>
  )
}
