// Dead letters: how many each queue has, each one with its reason, and the way back.
import { useQuery, useQueryClient } from '@tanstack/react-query'
import { Link, useParams } from '@tanstack/react-router'
import { useEffect, useState, type FormEvent } from 'react'
import { useTranslation } from 'react-i18next'
import { ask, query, useAsk, type Failure, type List } from '../api'
import { useTell } from '../frame/toasts'
import { useView } from '../frame/view'
import { ago, clock, count } from '../format'
import { Dialog } from '../parts/Dialog'
import { Icon } from '../parts/Icon'
import { Json } from '../parts/Json'
import { Answered, Command, Refusal } from '../parts/said'
import { Table } from '../parts/Table'
import { Figure, reasons, type Heap, type Letter, type LetterPlan, type Letters } from './queue/parts'
import { Glance } from './topic/Messages'
import { quoted, text } from './topic/values'

export function DeadLetters() {
  const { t } = useTranslation()
  // Counting reads the open dead letters.
  const heaps = useAsk<List<Heap>>('v1/dead-letters', 15)
  return (
    <div className="stack">
      <div className="head" style={{ margin: 0 }}><h1>{t('Dead letters')}</h1><span className="muted grow">{t('Records that a queue has given up')}</span></div>
      <section className="panel">
        <Answered error={heaps.error} retry={heaps.refetch}>
          {heaps.data?.total === 0 ? (
            <div className="pad stack">
              <h2>{t('No dead-letter topic yet')}</h2>
              <p className="muted">{t('With one, a queue keeps the records that it gives up, and you can put them back later.')}</p>
              <Command>rapidmq queue set orders billing --dead-letters dlq.orders</Command>
            </div>
          ) : (
            <Table name={t('Dead letters')} rows={heaps.data?.items} keyOf={(heap) => JSON.stringify([heap.topic, heap.source, heap.group])} columns={[
              { title: t('Dead-letter topic'), show: ({ topic, source, group }) => <Link to="/dead-letters/$topic" params={{ topic }} search={{ source: source ?? undefined, group: group ?? undefined } as never} translate="no">{topic}</Link> },
              { title: t('Queue'), className: 'roomy', show: (heap) => (heap.source ? <span translate="no">{heap.source} <span className="muted">/</span> {heap.group}</span> : <span className="muted">—</span>) },
              { title: t('Open letters'), number: true, className: 'roomy', show: (heap) => <>{heap.partial && '≥ '}<Figure of={heap.open} /></> },
              { title: t('Oldest'), number: true, className: 'roomy', show: (heap) => heap.oldest && ago(heap.oldest) },
              { title: t('Reason'), clip: true, className: 'apart', show: (heap) => (
                <span className="bar">
                  {Object.entries(heap.reasons).map(([reason, number]) => <span key={reason} className="tag">{t(reasons[reason] ?? reason)} <b className="strong">{count(number)}</b></span>)}
                  {heap.waiting > 0 && <span className="bar warn"><Icon of="warn" />{t('not written yet: {{number}}', { number: count(heap.waiting) })}</span>}
                </span>
              ) },
            ]} />
          )}
        </Answered>
      </section>
    </div>
  )
}

type Chosen = Record<'filter' | 'source' | 'group' | 'letters', string | undefined>
type Verb = 'replay' | 'purge'

export function DeadLetterTopic() {
  const { t } = useTranslation()
  const { topic } = useParams({ strict: false }) as { topic: string }
  const [view, set] = useView()
  const chosen: Chosen = { filter: view.filter, source: view.source, group: view.group, letters: undefined }
  const asked = useAsk<Letters>(`v1/dead-letters/${encodeURIComponent(topic)}${query({ ...chosen, cursor: view.cursor, closed: view.closed, json: 'text' })}`, 15)
  const [typed, type] = useState(view.filter ?? '')
  const [action, act] = useState<{ verb: Verb; letters?: string } | null>(null)
  useEffect(() => type(view.filter ?? ''), [view.filter])
  const { letters, next, may_close: mayClose } = asked.data ?? {}
  const picked = letters?.find((one) => one.letter === view.letter)
  const submit = (event: FormEvent) => {
    event.preventDefault()
    set({ filter: typed.trim(), cursor: undefined })
  }
  const isIdle = !letters?.some((one) => one.open) && !next && !view.cursor
  return (
    <div className="stack">
      <div className="head" style={{ margin: 0 }}>
        <h1 translate="no">{topic}</h1>
        {view.source && <span className="tag"><span translate="no">{view.source} / {view.group}</span><button type="button" aria-label={t('Remove')} onClick={() => set({ source: undefined, group: undefined, cursor: undefined })}><Icon of="close" /></button></span>}
        <span className="grow" />
        {mayClose && <button type="button" className="btn danger" disabled={isIdle} onClick={() => act({ verb: 'purge' })}>{t('Purge all…')}</button>}
        {mayClose && <button type="button" className="btn main" disabled={isIdle} onClick={() => act({ verb: 'replay' })}>{t('Replay all…')}</button>}
      </div>
      <form className="bar wrap wide" onSubmit={submit}>
        <span className="bar grow">
          <label className="field mono grow" style={{ background: 'var(--surface)' }}><span>{t('Filter')}</span>
            <input value={typed} spellCheck={false} placeholder="timeout value.px>100 header.region:eu" onChange={(event) => type(event.target.value)} />
          </label>
          <button type="submit" className="btn">{t('Search')}</button>
        </span>
        <label className="bar"><input type="checkbox" checked={view.closed === 'true'} onChange={(event) => set({ closed: event.target.checked ? 'true' : undefined, cursor: undefined })} />{t('closed ones, too')}</label>
      </form>
      <div className={picked ? 'messages open' : 'messages'}>
        <section className="panel">
          <Answered error={asked.error} retry={asked.refetch}>
            <Table name={t('Dead letters')} rows={letters} keyOf={(one) => one.letter} picked={view.letter ?? null} isOld={asked.isPlaceholderData} onPick={(one) => set({ letter: one === picked ? undefined : one.letter })} columns={[
              { title: t('Time'), show: (one) => (one.timestamp ? clock(one.timestamp) : '—') },
              { title: t('From'), show: ({ origin }) => <span translate="no">{origin ? `${origin.topic}/${origin.partition} @ ${count(origin.offset)}` : '—'}</span> },
              { title: t('Reason'), show: (one) => <span className="bar"><span className="tag"><i className={one.open ? 'dot warn' : 'dot off'} />{one.open ? t(reasons[one.reason] ?? one.reason) : t('closed')}</span><span className="brief" translate="no">{one.message}</span></span> },
              { title: t('Value'), className: 'mono', clip: true, show: (one) => <span translate="no"><Glance of={one.value} /></span> },
            ]} />
            {(next || view.cursor) && (
              <div className="bar pad">
                <button type="button" className="btn" disabled={!view.cursor} onClick={() => set({ cursor: undefined })}>{t('Start')}</button>
                <button type="button" className="btn" disabled={!next} onClick={() => set({ cursor: next ?? undefined })}>{t('Later ones')}</button>
              </div>
            )}
          </Answered>
        </section>
        {picked && <Details letter={picked} onClose={() => set({ letter: undefined })} onAct={mayClose && picked.open ? (verb) => act({ verb, letters: picked.letter }) : undefined} />}
      </div>
      {action && <Close topic={topic} verb={action.verb} chosen={action.letters ? { filter: undefined, source: undefined, group: undefined, letters: action.letters } : chosen} onClose={() => act(null)} />}
    </div>
  )
}

function Details({ letter, onClose, onAct }: { letter: Letter; onClose: () => void; onAct: ((verb: Verb) => void) | undefined }) {
  const { t } = useTranslation()
  const { origin, value } = letter
  const headers = letter.headers.filter(({ name }) => !/^(__dlq\.errors\.|rmq-dlq-|rmq-id$)/.test(name))
  return (
    <aside className="panel" aria-label={t('Record')}>
      <header>
        <h2 className="grow" translate="no">{letter.letter}</h2>
        <button type="button" className="btn bare icon" aria-label={t('Close')} onClick={onClose}><Icon of="close" /></button>
      </header>
      <dl className="pairs" style={{ padding: '12px 16px' }}>
        <dt>{t('Reason')}</dt><dd><b className="strong">{t(reasons[letter.reason] ?? letter.reason)}</b>{letter.message && <span translate="no">: {letter.message}</span>}</dd>
        <dt>{t('Attempts')}</dt><dd>{letter.deliveries ?? '—'}</dd>
        <dt>{t('Time')}</dt><dd>{letter.timestamp ? `${clock(letter.timestamp, true)}, ${ago(letter.timestamp)}` : '—'}</dd>
        {origin && <>
          <dt>{t('Queue')}</dt><dd><Link className="link" to="/queues/$topic/$group" params={origin} translate="no">{origin.topic} / {origin.group}</Link></dd>
          <dt>{t('Record')}</dt><dd><Link className="link" to="/topics/$topic" params={origin} search={{ record: `${origin.partition}:${origin.offset}` } as never} translate="no">{origin.topic}/{origin.partition} @ {count(origin.offset)}</Link></dd>
        </>}
        <dt>{t('Client')}</dt><dd translate="no">{letter.client || '—'}</dd>
        <dt>{t('Key')}</dt><dd className="mono" translate="no">{letter.key ? text(letter.key) : '—'}</dd>
        {headers.map((header, at) => [<dt key={`n${at}`} translate="no">{header.name}</dt>, <dd key={`v${at}`} className="mono" translate="no">{header.value ? text(header.value) : '—'}</dd>])}
      </dl>
      <pre className="mono below" tabIndex={0} translate="no" style={{ paddingBlockStart: 12 }}>{value?.type === 'json' ? <Json text={value.text.slice(0, 200_000)} isTall /> : text(value) || '—'}</pre>
      {onAct && (
        <footer className="bar pad below">
          <span className="grow" />
          <button type="button" className="btn danger" onClick={() => onAct('purge')}>{t('Purge…')}</button>
          <button type="button" className="btn" onClick={() => onAct('replay')}>{t('Replay…')}</button>
        </footer>
      )}
    </aside>
  )
}

/** Repeats a request until it has covered every dead letter up to one end, and adds the answers. */
async function sweep(path: string, values: Record<string, string | boolean | undefined>, body: unknown, signal?: AbortSignal) {
  const all = { put_back: 0, copied: 0, skipped: 0, purged: 0, until: values.until, steps: new Map<string, { what: string; effect: string; letters: number }>() }
  let cursor: string | null = ''
  while (cursor !== null) {
    const answer: LetterPlan = await ask(path + query({ ...values, cursor, until: all.until }), { method: 'POST', body, ...(signal && { signal }) })
    for (const name of ['put_back', 'copied', 'skipped', 'purged'] as const) all[name] += answer[name] ?? 0
    for (const { what, effect, before } of answer.plan) all.steps.set(what + effect, { what, effect, letters: Number(before) + (all.steps.get(what + effect)?.letters ?? 0) })
    all.until = answer.until
    cursor = answer.next
  }
  return all
}

function Close({ topic, verb, chosen, onClose }: { topic: string; verb: Verb; chosen: Chosen; onClose: () => void }) {
  const { t } = useTranslation()
  const tell = useTell()
  const client = useQueryClient()
  const path = `v1/dead-letters/${encodeURIComponent(topic)}/${verb}`
  const body = (append: boolean) => (verb === 'replay' ? { append } : undefined)
  // The plan must not change while somebody reads it.
  const { data: plan, error } = useQuery<Awaited<ReturnType<typeof sweep>>, Failure>({
    queryKey: ['plan', path, chosen], queryFn: ({ signal }) => sweep(path, { ...chosen, dry_run: true }, body(true), signal), staleTime: Infinity, gcTime: 0, retry: false,
  })
  const carryOut = async () => {
    const done = await sweep(path, { ...chosen, until: plan?.until }, body(Boolean(plan?.copied)))
    tell([t('Closed: {{number}}.', { number: count(done.put_back + done.copied + done.purged) }), done.skipped ? t('Still open: {{number}}.', { number: count(done.skipped) }) : ''].join(' '))
    await client.invalidateQueries({ queryKey: ['ask'] })
  }
  const flags = Object.entries({ where: chosen.filter, source: chosen.source, group: chosen.group }).flatMap(([flag, value]) => (value ? [`--${flag}`, quoted(value)] : []))
  const name = verb === 'replay' ? t('Replay') : t('Purge')
  return (
    <Dialog title={`${name}: ${topic}`} action={name} onClose={onClose} onDone={carryOut} isReady={Boolean(plan && plan.put_back + plan.copied + plan.purged)} {...(verb === 'purge' && { destroys: topic })}>
      {error && <Refusal problem={error.problem} />}
      {!plan && !error && <span className="skel" />}
      {plan && (
        <p className="effect">
          {plan.steps.size === 0 && t('Nothing fits.')}
          {plan.put_back > 0 && <b className="strong">{t('Back into their queue: {{number}}.', { number: count(plan.put_back) })} </b>}
          {plan.purged > 0 && <b className="strong">{t('Closed without a replay: {{number}}.', { number: count(plan.purged) })} </b>}
          {plan.copied > 0 && <span className="warn">{t('Appended again, for every reader of the topic: {{number}}.', { number: count(plan.copied) })} </span>}
          {plan.put_back > 0 && plan.copied === 0 && `${t('No other group sees them again.')} `}
          {plan.skipped > 0 && <span className="warn">{t('Still open: {{number}}.', { number: count(plan.skipped) })}</span>}
        </p>
      )}
      {plan && plan.steps.size > 0 && (
        <div className="panel" style={{ maxHeight: 288, overflowY: 'auto' }}>
          <Table name={t('What changes')} rows={[...plan.steps.values()]} keyOf={(step) => step.what + step.effect} columns={[
            { title: t('Queue'), show: (step) => <span translate="no">{step.what}</span> },
            { title: t('Dead letters'), number: true, show: (step) => count(step.letters) },
            { title: t('Effect'), className: 'words apart', show: (step) => <span translate="no">{step.effect}</span> },
          ]} />
        </div>
      )}
      <Command>{['rapidmq dlq', verb, quoted(topic), ...(chosen.letters ? [chosen.letters] : []), ...flags].join(' ')}</Command>
    </Dialog>
  )
}
