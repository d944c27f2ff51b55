// ACL entries, and which of them decides a question.
import { useState, type FormEvent } from 'react'
import { useTranslation } from 'react-i18next'
import { query, useAsk, type Acl, type Verdict } from '../../api'
import { useMay } from '../../frame/me'
import { useView } from '../../frame/view'
import { Dialog } from '../../parts/Dialog'
import { Icon } from '../../parts/Icon'
import { Answered, Command } from '../../parts/said'
import { quoted } from '../topic/values'
import { Listed, Remove, Select, Text, useChange, useDialog } from './parts'

const types = ['topic', 'group', 'cluster', 'transactional-id']
const operations = ['READ', 'WRITE', 'CREATE', 'DELETE', 'ALTER', 'DESCRIBE', 'DESCRIBE_CONFIGS', 'ALTER_CONFIGS', 'IDEMPOTENT_WRITE']

const resourceOf = (acl: Acl) => (acl.type === 'cluster' ? 'cluster' : `${acl.type}:${acl.name}${acl.pattern === 'prefixed' ? '*' : ''}`)
const commandOf = (verb: string, acl: Acl) =>
  `rapidmq acl ${verb} ${quoted(acl.principal)} ${acl.operation} ${quoted(resourceOf(acl))}${acl.host === '*' ? '' : ` --host ${quoted(acl.host)}`}`

export function Acls() {
  const { t } = useTranslation()
  const alters = useMay()('ALTER')
  const change = useChange()
  const [dialog, open, close] = useDialog()
  const remove = (acl: Acl) => open(
    <Remove title={t('Remove an entry')} name={acl.principal} effect={t('This entry stops applying at once, also to open connections.')} command={commandOf('delete', acl)} onDone={() => change('POST', 'v1/acls/delete', acl)} onClose={close} />,
  )
  return (
    <>
      <Listed<Acl> name={t('ACLs')} path="v1/acls" empty={t('There are no entries yet. Users have only the rights of their roles.')} columns={[
        { title: t('Principal'), show: (acl) => <b className="strong" translate="no">{acl.principal}</b> },
        { title: t('Effect'), show: (acl) => <span className="tag" translate="no"><i className={acl.permission === 'DENY' ? 'dot bad' : 'dot'} />{acl.permission}</span> },
        { title: t('Operation'), show: (acl) => <code>{acl.operation}</code> },
        { title: t('Resource'), show: (acl) => <code>{resourceOf(acl)}</code> },
        { title: t('Host'), show: (acl) => <code className="muted">{acl.host}</code> },
        alters && { title: t('Change'), show: (acl) => <button type="button" className="link" onClick={() => remove(acl)}>{t('Remove…')}</button> },
      ]}>
        {alters && <button type="button" className="btn main" onClick={() => open(<NewAcl onClose={close} />)}>{t('New entry…')}</button>}
      </Listed>
      {dialog}
    </>
  )
}

function NewAcl({ onClose }: { onClose: () => void }) {
  const { t } = useTranslation()
  const change = useChange()
  const [typed, type] = useState({ principal: '', permission: 'ALLOW', operation: 'READ', type: 'topic', name: '', host: '*' })
  const field = (key: keyof typeof typed) => ({ value: typed[key], onChange: (value: string) => type({ ...typed, [key]: value }) })
  const name = typed.type === 'cluster' ? 'kafka-cluster' : typed.name
  const isPrefix = /.\*$/.test(name)
  const principal = /^(User|Role):/.test(typed.principal) ? typed.principal : `User:${typed.principal}`
  const acl: Acl = { ...typed, principal, name: isPrefix ? name.slice(0, -1) : name, pattern: isPrefix ? 'prefixed' : 'literal' }
  return (
    <Dialog title={t('New entry')} action={t('Create')} onClose={onClose} onDone={() => change('POST', 'v1/acls', acl)} isReady={typed.principal !== '' && name !== ''} note={t('An entry that denies wins over all that allow.')}>
      <div className="halves">
        <Text name={t('Principal')} help={t('A user, Role:NAME, or * for every user.')} {...field('principal')} />
        <Text name={t('Host')} help={t('An address, a network such as 10.0.0.0/8, or *.')} {...field('host')} />
        <Select name={t('Effect')} all={['ALLOW', 'DENY']} {...field('permission')} />
        <Select name={t('Operation')} all={[...operations, 'ALL']} {...field('operation')} />
        <Select name={t('Resource')} all={types} {...field('type')} />
        {typed.type !== 'cluster' && <Text name={t('Name')} help={t('End it with * to match every name that begins so.')} {...field('name')} />}
      </div>
      <Command>{commandOf(acl.permission.toLowerCase(), acl)}</Command>
    </Dialog>
  )
}

export function Why() {
  const { t } = useTranslation()
  const [{ user = '', operation = 'READ', resource = 'topic:', address = '' }, set] = useView()
  const [typed, type] = useState({ user, operation, resource, address })
  const field = (key: keyof typeof typed) => ({ value: typed[key], onChange: (value: string) => type({ ...typed, [key]: value }) })
  const verdict = useAsk<Verdict>(user ? `v1/acls/why${query({ user, operation, resource, address })}` : null)
  const submit = (event: FormEvent) => {
    event.preventDefault()
    set(typed)
  }
  const mood = verdict.data?.allowed ? 'ok' : 'bad'
  return (
    <div className="stack">
      <form className="panel pad bar wrap wide" style={{ alignItems: 'end' }} onSubmit={submit}>
        <Text name={t('User')} {...field('user')} />
        <Select name={t('Operation')} all={operations} {...field('operation')} />
        <Text name={t('Resource')} list="types" {...field('resource')} />
        <datalist id="types">{types.map((one) => <option key={one} value={one === 'cluster' ? one : `${one}:`} />)}</datalist>
        <Text name={t('Address, if not yours')} {...field('address')} />
        <button type="submit" className="btn main" disabled={!typed.user}>{t('Check a right')}</button>
      </form>
      {user && verdict.isFetched && (
        <section className="panel" role="status">
          <Answered error={verdict.error} retry={verdict.refetch}>
            <div className="pad stack">
              <p className={`effect bar strong ${mood}`}><Icon of={mood} />{verdict.data?.allowed ? t('allowed') : t('denied')}</p>
              <dl className="pairs"><dt>{t('Decided by')}</dt><dd translate="no">{verdict.data?.rule}</dd></dl>
              <Command>{`rapidmq acl why ${quoted(user)} ${quoted(operation)} ${quoted(resource)}${address && ` --host ${quoted(address)}`}`}</Command>
            </div>
          </Answered>
        </section>
      )}
    </div>
  )
}
