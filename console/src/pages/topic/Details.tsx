// One record: everything that is known of it, and how to get it elsewhere.
import { useState } from 'react'
import { useTranslation } from 'react-i18next'
import type { Entry } from '../../api'
import { useCluster } from '../../frame/cluster'
import { ago, bytes, clock, count } from '../../format'
import { home } from '../../home'
import { Choice } from '../../parts/Dialog'
import { Icon } from '../../parts/Icon'
import { Json } from '../../parts/Json'
import { Copy } from '../../parts/said'
import { hex, quoted, raw, text } from './values'

/** Letters of a tree: a browser takes long over more. */
const treeMax = 200_000

interface Props { record: Entry; topic: string; onClose: () => void; onStep: (by: number) => void; onWrite?: () => void }

export function Details({ record, topic, onClose, onStep, onWrite }: Props) {
  const { t } = useTranslation()
  const [form, choose] = useState<'tree' | 'text' | 'hex'>('tree')
  const kafka = useCluster()?.kafka ?? ''
  const { partition, offset, value } = record
  const ways = {
    rapidmq: `rapidmq consume ${quoted(topic)} -p ${partition} -o ${offset} -n 1 -b ${kafka}`,
    kcat: `kcat -C -b ${kafka} -t ${quoted(topic)} -p ${partition} -o ${offset} -c 1`,
    curl: `curl ${quoted(`${home.href}v1/topics/${topic}/records?partitions=${partition}&from=${offset}&max=1`)}`,
  }
  return (
    <aside className="panel" aria-label={t('Record')}>
      <header>
        <h2 className="grow" translate="no">{topic}/{partition} @ {count(offset)}</h2>
        <button type="button" className="btn bare icon" aria-label={t('Record above')} onClick={() => onStep(-1)}><Icon of="up" /></button>
        <button type="button" className="btn bare icon" aria-label={t('Record below')} onClick={() => onStep(1)}><Icon of="down" /></button>
        <button type="button" className="btn bare icon" aria-label={t('Close')} onClick={onClose}><Icon of="close" /></button>
      </header>
      <dl className="pairs" style={{ padding: '12px 16px' }}>
        <dt>{t('Time')}</dt><dd>{record.timestamp ? `${clock(record.timestamp, true)}, ${ago(record.timestamp)}` : '—'}</dd>
        <dt>{t('Key')}</dt><dd className="mono" translate="no">{record.key ? text(record.key) : '—'}</dd>
        {record.headers.map((header, at) => [<dt key={`n${at}`} translate="no">{header.name}</dt>, <dd key={`v${at}`} className="mono" translate="no">{header.value ? text(header.value) : '—'}</dd>])}
      </dl>
      <div className="bar" style={{ padding: '4px 16px 8px' }}>
        <Choice name={t('Form')} value={form} onChange={choose} all={{ tree: t('Tree'), text: t('Text'), hex: t('Hex') }} />
        <span className="grow" /><small className="muted">{bytes(raw(value).length)}</small>
        <Copy text={text(value)} name={t('Copy the value')} />
      </div>
      <pre className="mono" tabIndex={0} translate="no">
        {value === null ? <span className="muted">{t('(tombstone)')}</span> : form === 'hex' ? hex(raw(value)) : form === 'tree' && value.type === 'json' ? <Json text={value.text.slice(0, treeMax)} isTall /> : text(value)}
      </pre>
      {form === 'tree' && value?.type === 'json' && value.text.length > treeMax && <p className="pad muted">{t('Only the first {{size}}. Text shows all of it.', { size: bytes(treeMax) })}</p>}
      <footer className="bar pad" style={{ borderBlockStart: '1px solid var(--hair)' }}>
        <small className="muted">{t('Copy as')}</small>
        {Object.entries(ways).map(([name, command]) => <button key={name} type="button" className="link" translate="no" onClick={() => void navigator.clipboard?.writeText(command)} title={command}>{name}</button>)}
        <span className="grow" />
        {onWrite && <button type="button" className="btn" onClick={onWrite}>{t('Write again…')}</button>}
      </footer>
    </aside>
  )
}
