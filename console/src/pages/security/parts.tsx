// What the tabs of Security share: a list in pages, and dialogs that change something.
import { useQueryClient } from '@tanstack/react-query'
import { useState, type ReactNode } from 'react'
import { useTranslation } from 'react-i18next'
import { ask, query, useAsk, type Page } from '../../api'
import { useView } from '../../frame/view'
import { Dialog, Field } from '../../parts/Dialog'
import { Answered, Command } from '../../parts/said'
import { Filter, Pages, Table, type Column } from '../../parts/Table'

const builtIn = ['admin', 'operator', 'producer', 'consumer', 'auditor', 'chaos']

/** Sends a change and loads the lists again. */
export function useChange() {
  const client = useQueryClient()
  return async <T,>(method: string, path: string, body?: unknown) => {
    const answer = await ask<T>(path, { method, body })
    await client.invalidateQueries()
    return answer
  }
}

/** The open dialog, how to open one, and how to close it. */
export function useDialog(): [ReactNode, (dialog: ReactNode) => void, () => void] {
  const [dialog, open] = useState<ReactNode>(null)
  return [dialog, open, () => open(null)]
}

interface ListProps<R> { name: string; path: string; columns: (Column<R> | false)[]; empty?: string; children: ReactNode }

export function Listed<R>({ name, path, columns, empty, children }: ListProps<R>) {
  const { t } = useTranslation()
  const [view, set] = useView()
  const page = Number(view.page ?? 1)
  const { data, error, refetch } = useAsk<Page<R>>(path + query({ q: view.q, page, limit: 100 }), 30)
  return (
    <div className="stack">
      <Filter value={view.q ?? ''} onChange={(q) => set({ q, page: undefined })} said={data ? t('{{shown, number}} of {{all, number}}', { shown: data.total, all: data.of }) : ''}>{children}</Filter>
      <section className="panel">
        <Answered error={error} retry={refetch}>
          {empty && data?.of === 0 ? <p className="pad muted">{empty}</p> : <Table name={name} rows={data?.items} keyOf={(row) => JSON.stringify(row)} columns={columns.filter((column) => column !== false)} />}
          <Pages page={page} next={data?.next} onPage={(next) => set({ page: String(next) })} />
        </Answered>
      </section>
    </div>
  )
}

interface RemoveProps { title?: string; name: string; effect: string; command: string; onDone: () => Promise<unknown>; onClose: () => void }

export function Remove({ title, name, effect, command, onDone, onClose }: RemoveProps) {
  const { t } = useTranslation()
  return (
    <Dialog title={title ?? t('Remove {{name}}', { name })} action={t('Remove')} destroys={name} onDone={onDone} onClose={onClose}>
      <p className="effect">{effect}</p>
      <Command>{command}</Command>
    </Dialog>
  )
}

/** A secret that the broker does not show again. */
export function Once({ title, secret, onClose }: { title: string; secret: string; onClose: () => void }) {
  const { t } = useTranslation()
  return (
    <section className="panel once" role="status">
      <header><h2>{title}</h2><span className="muted">{t('Copy it now. It is not shown again.')}</span><button type="button" className="btn" onClick={onClose}>{t('Close')}</button></header>
      <Command>{secret}</Command>
    </section>
  )
}

interface InputProps { name: string; value: string; onChange: (value: string) => void }

export const Text = ({ name, value, onChange, help = '', list }: InputProps & { help?: string; list?: string }) => (
  <Field name={name} help={help}><input value={value} list={list} autoComplete="off" spellCheck={false} onChange={(event) => onChange(event.target.value)} /></Field>
)

export const Select = ({ name, value, onChange, all }: InputProps & { all: string[] }) => (
  <Field name={name}><select value={value} translate="no" onChange={(event) => onChange(event.target.value)}>{all.map((one) => <option key={one}>{one}</option>)}</select></Field>
)

export const RoleField = (props: InputProps & { help: string }) => (
  <><Text {...props} list="roles" /><datalist id="roles">{builtIn.map((role) => <option key={role} value={role} />)}</datalist></>
)
