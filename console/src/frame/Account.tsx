// Who is logged in, and the way out.
import { useTranslation } from 'react-i18next'
import { ask, type Failure } from '../api'
import { clock } from '../format'
import { Icon } from '../parts/Icon'
import { Tags } from '../parts/said'
import { useMe } from './me'
import { useTell } from './toasts'

export function Account() {
  const { t } = useTranslation()
  const tell = useTell()
  const me = useMe()
  if (!me?.user) return null
  const logOut = () => ask('v1/session', { method: 'DELETE' }).then(() => location.reload(), (error: Failure) => tell(error.message))
  return (
    <>
      <button type="button" className="btn who" popoverTarget="account"><Icon of="user" /><span translate="no">{me.user}</span></button>
      <section id="account" popover="auto" className="account" aria-label={t('Account')}>
        <h2 translate="no">{me.user}</h2>
        <dl className="pairs">
          <dt>{t('Roles')}</dt><dd><Tags of={me.roles} /></dd>
          <dt>{t('Logged in with')}</dt><dd>{t(me.proof)}</dd>
          <dt>{t('Address')}</dt><dd translate="no">{me.address}</dd>
          {me.expires && <><dt>{t('Expires')}</dt><dd>{clock(me.expires)}</dd></>}
        </dl>
        {me.session && <button type="button" className="btn" onClick={() => void logOut()}>{t('Log out')}</button>}
      </section>
    </>
  )
}
