// Users with a password, and the members of roles.
import { Link } from '@tanstack/react-router'
import { useState } from 'react'
import { useTranslation } from 'react-i18next'
import type { Role, User } from '../../api'
import { useMay, useMe } from '../../frame/me'
import { Dialog, Field } from '../../parts/Dialog'
import { Icon } from '../../parts/Icon'
import { Command, Tags } from '../../parts/said'
import { quoted } from '../topic/values'
import { Listed, Once, Remove, RoleField, Text, useChange, useDialog } from './parts'

interface Saved { name: string; password: string | null }

const userPath = (user: string) => `v1/users/${encodeURIComponent(user)}`
const memberPath = (role: string, user: string) => `v1/roles/${encodeURIComponent(role)}/members/${encodeURIComponent(user)}`

export function Users() {
  const { t } = useTranslation()
  const me = useMe()
  const alters = useMay()('ALTER')
  const change = useChange()
  const [dialog, open, close] = useDialog()
  const [saved, show] = useState<Saved | null>(null)
  const edit = (user: string | null) => open(<Password user={user} onSaved={show} onClose={close} />)
  const remove = (name: string) => open(
    <Remove name={name} effect={t('The connections, sessions and tokens of this user end at once.')} command={`rapidmq user delete ${quoted(name)}`} onDone={() => change('DELETE', userPath(name))} onClose={close} />,
  )
  return (
    <>
      {saved?.password && <Once title={t('Password of {{name}}', { name: saved.name })} secret={saved.password} onClose={() => show(null)} />}
      <Listed<User> name={t('Users')} path="v1/users" columns={[
        { title: t('User'), show: (user) => <b className="strong" translate="no">{user.name}</b> },
        { title: t('Roles'), show: (user) => <Tags of={user.roles} /> },
        { title: t('Mechanisms'), show: (user) => <span className="muted" translate="no">{user.mechanisms.join(', ')}</span> },
        alters && { title: t('Change'), show: ({ name }) => (
          <span className="bar wide">
            <button type="button" className="link" onClick={() => open(<Grant to={name} onClose={close} />)}>{t('Grant a role…')}</button>
            <button type="button" className="link" onClick={() => edit(name)}>{t('New password…')}</button>
            {name !== me?.user && <button type="button" className="link" onClick={() => remove(name)}>{t('Remove…')}</button>}
          </span>
        ) },
      ]}>
        {alters && <button type="button" className="btn main" onClick={() => edit(null)}>{t('New user…')}</button>}
      </Listed>
      {dialog}
    </>
  )
}

function Password({ user, onSaved, onClose }: { user: string | null; onSaved: (saved: Saved) => void; onClose: () => void }) {
  const { t } = useTranslation()
  const change = useChange()
  const [name, rename] = useState(user ?? '')
  const [password, type] = useState('')
  // The change ends the user's sessions, so a password that the broker chose for this user could never be read.
  const isSelf = name === useMe()?.user
  const save = async () => onSaved(await change<Saved>('PUT', userPath(name), password ? { password } : {}))
  return (
    <Dialog title={user ? t('Password of {{name}}', { name }) : t('New user')} action={t('Save')} onClose={onClose} onDone={save} isReady={name !== '' && (password !== '' || !isSelf)}
      note={t('An existing user gets the new password and is logged out.')}>
      {user === null && <Text name={t('Name')} value={name} onChange={rename} />}
      <Field name={t('Password')} help={isSelf ? '' : t('Leave it empty to get a strong one.')}><input type="password" value={password} autoComplete="new-password" onChange={(event) => type(event.target.value)} /></Field>
      <Command>{`rapidmq user create ${quoted(name || 'NAME')}`}</Command>
    </Dialog>
  )
}

export function Roles() {
  const { t } = useTranslation()
  const alters = useMay()('ALTER')
  const change = useChange()
  const [dialog, open, close] = useDialog()
  const purposes: Record<string, string> = {
    admin: t('May do everything.'), operator: t('Manages topics and configuration, and reads no records.'), producer: t('Writes to every topic.'),
    consumer: t('Reads every topic, in any group.'), auditor: t('Sees what exists, and reads the audit log.'),
    chaos: t('Is an operator, and runs game days.'),
  }
  const revoke = (role: string, name: string) => open(
    <Remove name={name} effect={t('{{name}} loses the role {{role}} at once.', { name, role })} command={`rapidmq role revoke ${quoted(role)} --from ${quoted(name)}`} onDone={() => change('DELETE', memberPath(role, name))} onClose={close} />,
  )
  return (
    <>
      <Listed<Role> name={t('Roles')} path="v1/roles" columns={[
        { title: t('Role'), show: (role) => <b className="strong" translate="no">{role.name}</b> },
        { title: t('Meaning'), show: (role) => <span className="muted">{role.built_in ? purposes[role.name] : t('Has the rights that its ACL entries give.')}</span> },
        { title: t('Members'), className: 'words', show: (role) => (
          <Tags of={role.members} after={(name) => alters && <button type="button" aria-label={t('Remove {{name}}', { name })} onClick={() => revoke(role.name, name)}><Icon of="close" /></button>} />
        ) },
        { title: t('ACLs'), number: true, show: (role) => role.entries && <Link className="link" to="/security" search={{ tab: 'acls', q: `Role:${role.name} ` } as never}>{role.entries}</Link> },
      ]}>
        {alters && <button type="button" className="btn main" onClick={() => open(<Grant to="" onClose={close} />)}>{t('Grant a role…')}</button>}
      </Listed>
      {dialog}
    </>
  )
}

function Grant({ to, onClose }: { to: string; onClose: () => void }) {
  const { t } = useTranslation()
  const change = useChange()
  const [user, setUser] = useState(to)
  const [role, setRole] = useState('')
  return (
    <Dialog title={t('Grant a role')} action={t('Save')} onClose={onClose} onDone={() => change('PUT', memberPath(role, user))} isReady={user !== '' && role !== ''}>
      <div className="halves">
        <Text name={t('User')} value={user} onChange={setUser} />
        <RoleField name={t('Role')} value={role} onChange={setRole} help={t('A built-in role, or a name of your own.')} />
      </div>
      <Command>{`rapidmq role grant ${quoted(role || 'ROLE')} --to ${quoted(user || 'USER')}`}</Command>
    </Dialog>
  )
}
