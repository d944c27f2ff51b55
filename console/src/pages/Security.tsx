// Who may log in, what each may do, and what they did.
import { Link } from '@tanstack/react-router'
import { useTranslation } from 'react-i18next'
import { useMay, useMe } from '../frame/me'
import { useView } from '../frame/view'
import { Acls, Why } from './security/Acls'
import { Audit } from './security/Audit'
import { Tokens } from './security/Tokens'
import { Roles, Users } from './security/Users'

export function Security() {
  const { t } = useTranslation()
  const [view] = useView()
  const me = useMe()
  const sees = useMay()('DESCRIBE')
  const tabs = [
    { key: 'users', title: t('Users'), Part: Users, isShown: sees },
    { key: 'roles', title: t('Roles'), Part: Roles, isShown: sees },
    { key: 'acls', title: t('ACLs'), Part: Acls, isShown: sees },
    { key: 'why', title: t('Check a right'), Part: Why, isShown: sees },
    { key: 'tokens', title: t('Tokens'), Part: Tokens, isShown: me?.proof !== 'access token' },
    { key: 'audit', title: t('Audit log'), Part: Audit, isShown: me?.reads_audit },
  ].filter((one) => one.isShown)
  const tab = tabs.find((one) => one.key === view.tab) ?? tabs[0]
  return (
    <>
      <div className="head" style={{ marginBlockEnd: 4 }}><h1>{t('Security')}</h1></div>
      <nav className="tabs" aria-label={t('Parts of the page')}>
        {tabs.map((one) => <Link key={one.key} to="/security" search={{ tab: one.key } as never} aria-current={one === tab ? 'page' : undefined}>{one.title}</Link>)}
      </nav>
      {tab ? <tab.Part /> : <p className="muted">{t('Nothing is shared with you yet.')}</p>}
    </>
  )
}
