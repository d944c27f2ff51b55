// The delayed records and schedules that wait in a topic.
import { useQueryClient } from '@tanstack/react-query'
import { useState } from 'react'
import { useTranslation } from 'react-i18next'
import { ask, query, useAsk, type Right } from '../../api'
import { useTell } from '../../frame/toasts'
import { clock, count, duration } from '../../format'
import { Dialog } from '../../parts/Dialog'
import { Answered, Command } from '../../parts/said'
import { Table } from '../../parts/Table'
import { quoted } from './values'

interface Waiting { partition: number; offset: number; due: string; schedule: string | null; key: string | null; value: string | null }
interface Waitlist { items: Waiting[]; records: number; schedules: number }

export function Delayed({ name, may }: { name: string; may: (right: Right) => boolean }) {
  const { t } = useTranslation()
  const path = `v1/delayed/${encodeURIComponent(name)}`
  const list = useAsk<Waitlist>(path)
  const [chosen, choose] = useState<Waiting | null>(null)
  const left = (row: Waiting) => duration(Math.max(0, Date.parse(row.due) - Date.now()) / 1000)
  const withdraw = { title: t('Action'), show: (row: Waiting) => <button type="button" className="btn" onClick={() => choose(row)}>{t('Withdraw…')}</button> }
  return (
    <section className="panel">
      <Answered error={list.error} retry={list.refetch}>
        {list.data?.items.length === 0 ? (
          <div className="pad stack">
            <h2>{t('Nothing waits in this topic')}</h2>
            <p className="muted">{t('A record with a delay or a schedule in its headers waits here until it is due. The topic must allow that.')}</p>
            <Command>{`rapidmq topic alter ${quoted(name)} --set rapidmq.headers.enable=true`}</Command>
            <Command>{`rapidmq produce ${quoted(name)} --header rmq-delay=30s hello`}</Command>
          </div>
        ) : (
          <>
            {list.data && <header><h2>{t('Delayed records: {{records}} · Schedules: {{schedules}}', { records: count(list.data.records), schedules: count(list.data.schedules) })}</h2></header>}
            <Table name={t('Delayed')} rows={list.data?.items} keyOf={(row) => `${row.partition}@${row.offset}`} columns={[
              { title: t('Due'), show: (row) => clock(row.due) },
              { title: t('Time left'), number: true, show: left },
              { title: t('Partition'), number: true, show: (row) => row.partition },
              { title: t('Offset'), number: true, show: (row) => row.offset },
              { title: t('Schedule'), show: (row) => (row.schedule ? <code>{row.schedule}</code> : '—') },
              { title: t('Key'), show: (row) => <span translate="no">{row.key?.slice(0, 40) ?? '—'}</span> },
              { title: t('Value'), clip: true, show: (row) => <span translate="no">{row.value ?? '—'}</span> },
              ...(may('DELETE') ? [withdraw] : []),
            ]} />
          </>
        )}
      </Answered>
      {chosen && <Withdraw name={name} path={path} row={chosen} onClose={() => choose(null)} />}
    </section>
  )
}

function Withdraw({ name, path, row, onClose }: { name: string; path: string; row: Waiting; onClose: () => void }) {
  const { t } = useTranslation()
  const tell = useTell()
  const client = useQueryClient()
  const record = `${name}/${row.partition}@${row.offset}`
  const carryOut = async () => {
    await ask(path + query({ partition: row.partition, offset: row.offset }), { method: 'DELETE' })
    tell(t('{{record}} will not be published.', { record }))
    await client.invalidateQueries()
  }
  return (
    <Dialog title={t('Withdraw {{record}}', { record })} action={t('Withdraw')} onClose={onClose} onDone={carryOut} destroys={name} note={t('There is no way back.')}>
      <p className="effect">{t('{{record}} will not be published.', { record })}</p>
      <Command>{`rapidmq delay cancel ${quoted(record)}`}</Command>
    </Dialog>
  )
}
