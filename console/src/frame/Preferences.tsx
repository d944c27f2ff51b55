// Language and theme.
import { useEffect, useState } from 'react'
import { useTranslation } from 'react-i18next'
import { languages, speak } from '../i18n'
import { Icon } from '../parts/Icon'

function useTheme(): () => void {
  const dark = matchMedia('(prefers-color-scheme: dark)')
  const [theme, set] = useState(localStorage.getItem('theme') ?? (dark.matches ? 'dark' : 'light'))
  useEffect(() => {
    document.documentElement.dataset.theme = theme
  }, [theme])
  return () => {
    const next = theme === 'dark' ? 'light' : 'dark'
    localStorage.setItem('theme', next)
    set(next)
  }
}

export function Preferences() {
  const { t, i18n } = useTranslation()
  const turn = useTheme()
  return (
    <>
      <label className="field"><span className="unseen">{t('Language')}</span>
        <select value={i18n.language} translate="no" onChange={(event) => { localStorage.setItem('language', event.target.value); void speak(event.target.value) }}>
          {Object.entries(languages).map(([code, name]) => <option key={code} value={code}>{name}</option>)}
          {i18n.language === 'xx' && <option value="xx">xx</option>}
        </select>
      </label>
      <button type="button" className="btn bare icon" aria-label={t('Theme')} onClick={turn}><Icon of="theme" /></button>
    </>
  )
}
