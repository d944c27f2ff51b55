// Access tokens for scripts.
import { useState } from 'react'
import { useTranslation } from 'react-i18next'
import type { Token } from '../../api'
import { clock } from '../../format'
import { useMay, useMe } from '../../frame/me'
import { Dialog } from '../../parts/Dialog'
import { Command, Tags } from '../../parts/said'
import { quoted } from '../topic/values'
import { Listed, Once, Remove, RoleField, Select, Text, useChange, useDialog } from './parts'

export function Tokens() {
  const { t } = useTranslation()
  const change = useChange()
  const [dialog, open, close] = useDialog()
  const [made, show] = useState<Token | null>(null)
  const revoke = (id: string) => open(
    <Remove name={id} effect={t('Every client that uses this token is logged out at once.')} command={`rapidmq token revoke ${id}`} onDone={() => change('DELETE', `v1/tokens/${id}`)} onClose={close} />,
  )
  return (
    <>
      {made?.token && <Once title={t('New token')} secret={made.token} onClose={() => show(null)} />}
      <Listed<Token> name={t('Tokens')} path="v1/tokens" empty={t('There are no tokens yet. A token lets a script log in without a password.')} columns={[
        { title: t('Token'), show: (token) => <code>{token.id}…</code> },
        { title: t('User'), show: (token) => <b className="strong" translate="no">{token.user}</b> },
        { title: t('Limited to'), show: (token) => <Tags of={token.roles} /> },
        { title: t('Created'), show: (token) => <>{clock(token.created)} <span className="muted" translate="no">{token.creator}</span></> },
        { title: t('Expires'), show: (token) => clock(token.expires) },
        { title: t('Change'), show: (token) => <button type="button" className="link" onClick={() => revoke(token.id)}>{t('Remove…')}</button> },
      ]}>
        <button type="button" className="btn main" onClick={() => open(<NewToken onMade={show} onClose={close} />)}>{t('New token…')}</button>
      </Listed>
      {dialog}
    </>
  )
}

function NewToken({ onMade, onClose }: { onMade: (token: Token) => void; onClose: () => void }) {
  const { t } = useTranslation()
  const change = useChange()
  const own = useMe()?.user ?? ''
  const alters = useMay()('ALTER')
  const [user, setUser] = useState(own)
  const [role, setRole] = useState('')
  const [ttl, setTtl] = useState('30d')
  const create = async () => onMade(await change<Token>('POST', 'v1/tokens', { ...(user === own ? {} : { user }), roles: role ? [role] : [], ttl }))
  return (
    <Dialog title={t('New token')} action={t('Create')} onClose={onClose} onDone={create} isReady={user !== ''}>
      {alters && <Text name={t('User')} value={user} onChange={setUser} />}
      <div className="halves">
        <RoleField name={t('Limited to')} value={role} onChange={setRole} help={t('A role. Without one the token has all rights of its user.')} />
        <Select name={t('Valid for')} value={ttl} onChange={setTtl} all={['1h', '1d', '7d', '30d', '90d', '365d']} />
      </div>
      <Command>{`rapidmq token create --ttl ${ttl}${role && ` --role ${quoted(role)}`}${user === own ? '' : ` --for ${quoted(user)}`}`}</Command>
    </Dialog>
  )
}
