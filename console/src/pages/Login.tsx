// The only page before a login. It knows nothing about the broker.
import { useState, type FormEvent } from 'react'
import { useTranslation } from 'react-i18next'
import { ask, type Failure } from '../api'
import { Preferences } from '../frame/Preferences'
import { Field } from '../parts/Dialog'
import { Icon } from '../parts/Icon'

/** `btoa` alone takes only Latin-1. */
const base64 = (text: string) => btoa(String.fromCharCode(...new TextEncoder().encode(text)))

export function Login({ hasEnded }: { hasEnded: boolean }) {
  const { t } = useTranslation()
  const [hasToken, setToken] = useState(false)
  const [isBusy, busy] = useState(false)
  const [refusal, refuse] = useState('')
  const logIn = async (event: FormEvent<HTMLFormElement>) => {
    event.preventDefault()
    const form = new FormData(event.currentTarget)
    const secret = String(form.get('secret'))
    const authorization = hasToken ? `Bearer ${encodeURI(secret.trim())}` : `Basic ${base64(`${form.get('user')}:${secret}`)}`
    busy(true)
    refuse('')
    try {
      await ask('v1/session', { method: 'POST', authorization })
      await ask('v1/me')
      location.reload()
    } catch (error) {
      const { code, title } = (error as Failure).problem
      const reasons: Record<string, string> = {
        'RMQ-6010': t('The browser did not keep the session. Allow cookies for this address.'),
        'RMQ-6011': hasToken ? t('The token is wrong or has expired.') : t('The user name or the password is wrong.'),
        'RMQ-6012': t('Too many logins have failed. Try again in half a minute.'),
      }
      refuse(reasons[code] ?? t(title))
      busy(false)
    }
  }
  return (
    <main className="login">
      <form className="panel" onSubmit={(event) => void logIn(event)}>
        <img src="icon.svg" alt="" width={40} height={40} />
        <h1>{t('Log in to RapidMQ')}</h1>
        {hasEnded && <p className="muted" role="status">{t('Your session has ended.')}</p>}
        {hasToken ? <Field name={t('Token')}><input name="secret" type="password" required autoFocus autoComplete="off" /></Field> : (
          <>
            <Field name={t('User')}><input name="user" required autoFocus autoComplete="username" autoCapitalize="none" spellCheck={false} /></Field>
            <Field name={t('Password')}><input name="secret" type="password" required autoComplete="current-password" /></Field>
          </>
        )}
        {refusal && <p className="notice bad" role="alert"><Icon of="bad" />{refusal}</p>}
        <button type="submit" className="btn main" disabled={isBusy}>{t('Log in')}</button>
        <button type="button" className="link" onClick={() => { setToken(!hasToken); refuse('') }}>{hasToken ? t('Use a password') : t('Use a token')}</button>
      </form>
      <p className="small muted">{t('First start? The password of admin is in the file admin-password in the data directory.')}</p>
      <div className="bar"><Preferences /></div>
    </main>
  )
}
