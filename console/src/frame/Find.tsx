// One place to find topics, groups and pages.
import { useNavigate } from '@tanstack/react-router'
import { useEffect, useRef, useState, type KeyboardEvent } from 'react'
import { useTranslation } from 'react-i18next'
import { query, useAsk, type Group, type Page, type Topic } from '../api'
import { short } from '../format'
import { Icon, type Sign } from '../parts/Icon'
import { useLagWords } from '../parts/said'
import { usePlaces } from './Frame'

interface Found { name: string; note: string; sign: Sign; go: () => void; isName?: boolean }

export function Find({ onClose }: { onClose: () => void }) {
  const { t } = useTranslation()
  const places = usePlaces()
  const navigate = useNavigate()
  const lag = useLagWords()
  const place = useRef<HTMLDialogElement>(null)
  const [text, type] = useState('')
  const [at, move] = useState(0)
  const topics = useAsk<Page<Topic>>(`v1/topics${query({ q: text, limit: 6 })}`, 10).data
  const groups = useAsk<Page<Group>>(`v1/groups${query({ q: text, limit: 4 })}`, 10).data
  useEffect(() => {
    const dialog = place.current
    dialog?.showModal()
    return () => dialog?.close()
  }, [])
  // What was found for the letters before must not be opened for these.
  const fits = ({ name }: { name: string }) => /[*?]/.test(text) || name.toLowerCase().includes(text.toLowerCase())
  const found: Found[] = [
    ...(topics?.items ?? []).filter(fits).map((topic) => ({
      name: topic.name, sign: 'topics' as const, isName: true,
      note: t('{{count}} partitions', { count: topic.partitions }) + (topic.records_in_per_second ? `, ${short(topic.records_in_per_second)}/s` : ''),
      go: () => navigate({ to: '/topics/$topic', params: { topic: topic.name } }),
    })),
    ...(groups?.items ?? []).filter(fits).map((group) => ({
      name: group.name, sign: 'groups' as const, note: lag(group), isName: true,
      go: () => navigate({ to: '/groups/$group', params: { group: group.name } }),
    })),
    ...places.flat().filter((page) => t(page.name).toLowerCase().includes(text.toLowerCase())).map((page) => ({
      name: t(page.name), sign: page.sign, note: `g ${page.key}`, go: () => navigate({ to: page.to }),
    })),
  ]
  const chosen = Math.min(at, found.length - 1)
  const go = (one: Found | undefined) => {
    one?.go()
    onClose()
  }
  const press = (event: KeyboardEvent) => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key]
    if (event.key === 'Enter') go(found[chosen])
    else if (!step) return
    else move((chosen + step + found.length) % Math.max(1, found.length))
    event.preventDefault()
  }
  return (
    <dialog ref={place} className="palette" aria-label={t('Find or jump to')} onCancel={(event) => { event.preventDefault(); onClose() }} onClick={(event) => event.target === place.current && onClose()}>
      <label>
        <Icon of="find" />
        <input value={text} autoFocus role="combobox" aria-expanded="true" aria-controls="found" aria-activedescendant={`found-${chosen}`} placeholder={t('Topics, groups, pages')}
          aria-label={t('Find or jump to')} onChange={(event) => { type(event.target.value); move(0) }} onKeyDown={press} />
        <kbd>Esc</kbd>
      </label>
      <ul id="found" role="listbox" aria-label={t('Found')}>
        {found.map((one, number) => (
          <li key={one.sign + one.name} id={`found-${number}`} className="opt" role="option" aria-selected={number === chosen} onClick={() => go(one)} onMouseMove={() => move(number)}>
            <Icon of={one.sign} /><b className="strong grow" translate={one.isName ? 'no' : undefined}>{one.name}</b><span className="muted">{one.note}</span>
          </li>
        ))}
        {!found.length && <li className="pad muted">{t('Nothing fits.')}</li>}
      </ul>
    </dialog>
  )
}
