// What stands around every page: cluster, search, time range, theme, language; and the pages.
import { Link, Outlet, useNavigate, useRouterState } from '@tanstack/react-router'
import { useEffect, useRef, useState } from 'react'
import { useTranslation } from 'react-i18next'
import { useAsk, type Cluster, type Health, type Right } from '../api'
import { clock, duration } from '../format'
import { Icon, type Sign } from '../parts/Icon'
import { Locked } from '../parts/said'
import { Account } from './Account'
import { isGrave, useHasPeers, useStatus } from './cluster'
import { Find } from './Find'
import { useMay, useMe } from './me'
import { Preferences } from './Preferences'
import { ranges, useView } from './view'

export interface Place { to: string; name: string; sign: Sign; key: string; needs?: Right; needsPeers?: boolean }
const places: Place[][] = [
  [{ to: '/', name: 'Overview', sign: 'overview', key: 'o' }, { to: '/latency', name: 'Latency', sign: 'latency', key: 'l', needs: 'DESCRIBE' }],
  [{ to: '/topics', name: 'Topics', sign: 'topics', key: 't' }, { to: '/groups', name: 'Groups', sign: 'groups', key: 'g' }, { to: '/registry', name: 'Schemas', sign: 'schemas', key: 'm' }],
  [{ to: '/queues', name: 'Queues', sign: 'queues', key: 'q' }, { to: '/dead-letters', name: 'Dead letters', sign: 'letters', key: 'x' }],
  [
    { to: '/cluster', name: 'Cluster', sign: 'cluster', key: 'n', needs: 'DESCRIBE' },
    { to: '/cores', name: 'Cores and storage', sign: 'cores', key: 'c', needs: 'DESCRIBE' },
    { to: '/alerts', name: 'Alerts', sign: 'alerts', key: 'w', needs: 'DESCRIBE' },
    { to: '/doctor', name: 'Doctor', sign: 'doctor', key: 'd', needs: 'DESCRIBE' },
    { to: '/bench', name: 'Bench', sign: 'bench', key: 'b', needs: 'DESCRIBE' },
    { to: '/game-day', name: 'Game day', sign: 'game', key: 'f', needs: 'DESCRIBE', needsPeers: true },
    { to: '/events', name: 'Events', sign: 'events', key: 'e' },
    { to: '/configuration', name: 'Configuration', sign: 'configuration', key: 's', needs: 'DESCRIBE_CONFIGS' },
    { to: '/security', name: 'Security', sign: 'security', key: 'u' },
    { to: '/api', name: 'API', sign: 'api', key: 'a' },
  ],
]

/** The pages that this user can open. */
export function usePlaces(): Place[][] {
  const may = useMay()
  const hasLogins = Boolean(useMe()?.user)
  const hasPeers = useHasPeers()
  return places.map((group) => group.filter((place) => (hasPeers || !place.needsPeers) && (place.needs ? may(place.needs) : place.to !== '/security' || hasLogins)))
}

const rangeNames: Record<string, string> = { '15m': 'Last 15 min', '1h': 'Last hour', '6h': 'Last 6 hours', '1d': 'Last day', '7d': 'Last 7 days' }

/** `g` and a letter go to a page, `/` and Ctrl K open the search. Whoever types means the letter. */
function useKeys(find: () => void) {
  const navigate = useNavigate()
  const before = useRef('')
  useEffect(() => {
    const press = (event: KeyboardEvent) => {
      const isTyping = (event.target as HTMLElement).matches?.('input, textarea, select')
      if ((event.ctrlKey || event.metaKey) && event.key === 'k') {
        event.preventDefault()
        return find()
      }
      if (isTyping || event.ctrlKey || event.metaKey || event.altKey || document.querySelector('dialog[open]')) return
      const place = before.current === 'g' && places.flat().find((one) => one.key === event.key)
      before.current = event.key
      if (place) {
        before.current = ''
        void navigate({ to: place.to })
      } else if (event.key === '/') {
        event.preventDefault()
        find()
      }
    }
    addEventListener('keydown', press)
    return () => removeEventListener('keydown', press)
  }, [find, navigate])
}

function Status({ cluster, isLost }: { cluster: Cluster | undefined; isLost: boolean }) {
  const { t } = useTranslation()
  const health = useAsk<Health>('health/ready', 5)
  const failed = health.data?.checks.filter((check) => !check.ok) ?? []
  const status = useStatus()
  const [mood, said] = isLost ? ['bad', t('does not answer')] : health.data?.ok === false ? ['warn', failed[0]?.found ?? t('Not ready')]
    : status && isGrave(status) ? ['bad', t('Impaired')] : status?.problems.length ? ['warn', t('Weakened')] : ['', t('Serving')]
  return (
    <div className="cluster" data-colour={cluster?.colour ?? undefined}>
      <i className={`dot ${mood}`} /><b translate="no">{cluster?.name ?? 'RapidMQ'}</b>
      {cluster?.production && <span className="tag">{t('production')}</span>}
      <span className="muted" translate={failed.length ? 'no' : undefined}>{said}</span>
    </div>
  )
}

function Side({ cluster }: { cluster: Cluster | undefined }) {
  const { t } = useTranslation()
  const shown = usePlaces()
  const problems = useStatus()?.problems.length ?? 0
  const here = useRouterState({ select: (state) => state.location.pathname })
  const isHere = (to: string) => (to === '/' ? here === '/' : here === to || here.startsWith(`${to}/`))
  return (
    <nav className="side" aria-label={t('Pages')}>
      {shown.map((group) => (
        <ul key={group[0]?.to}>
          {group.map((place) => (
            <li key={place.to}>
              <Link to={place.to} aria-current={isHere(place.to) ? 'page' : undefined} title={t(place.name)}>
                <Icon of={place.sign} /><span>{t(place.name)}</span>
                {place.to === '/alerts' && (cluster?.alerts ?? 0) > 0 && <em className="warn">{cluster?.alerts}</em>}
                {place.to === '/cluster' && problems > 0 && <em className="warn">{problems}</em>}
              </Link>
            </li>
          ))}
        </ul>
      ))}
      {cluster && <footer className="small muted">{cluster.brokers.length > 1 && <>{t('Broker {{id}}', { id: cluster.broker })}<br /></>}{t('Version {{version}}', { version: cluster.version })}<br />{t('Up {{time}}', { time: duration(cluster.uptime_seconds) })}</footer>}
    </nav>
  )
}

export function Frame() {
  const { t } = useTranslation()
  const may = useMay()
  const here = useRouterState({ select: (state) => state.location.pathname })
  const closed = places.flat().find((place) => place.to === here && place.needs && !may(place.needs))
  const [isFinding, finding] = useState(false)
  const [view, setView] = useView()
  const cluster = useAsk<Cluster>('v1/cluster', 5)
  const isLost = cluster.isError || cluster.failureCount > 0
  const open = useRef(() => finding(true))
  // The first answer came with this page or a moment after it.
  const own = useRef<string | undefined>(undefined)
  own.current ??= cluster.data?.console
  const isNewer = cluster.data !== undefined && cluster.data.console !== own.current
  useKeys(open.current)
  const main = useRef<HTMLElement>(null)
  return (
    <>
      <a className="skip" href="#main" onClick={(event) => { event.preventDefault(); main.current?.focus() }}>{t('To the page')}</a>
      <header className="top">
        <Link className="brand" to="/" translate="no">RapidMQ</Link>
        <Status cluster={cluster.data} isLost={isLost} />
        <button type="button" className="find" onClick={open.current}><Icon of="find" /><span className="grow">{t('Find or jump to')}</span><kbd>Ctrl K</kbd></button>
        <div className="end">
          <label className="field"><span className="unseen">{t('Time range')}</span>
            <select value={view.range ?? '15m'} onChange={(event) => setView({ range: event.target.value === '15m' ? undefined : event.target.value })}>
              {ranges.map((range) => <option key={range} value={range}>{t(rangeNames[range] ?? range)}</option>)}
            </select>
          </label>
          <Preferences />
          <Account />
        </div>
      </header>
      <div className="body">
        <Side cluster={cluster.data} />
        <main id="main" ref={main} tabIndex={-1} className={isLost && cluster.data ? 'old' : undefined}>
          {isNewer && (
            <div className="notice" role="status" style={{ marginBlockEnd: 12 }}>
              <span className="grow">{t('This broker has a newer console.')}</span>
              <button type="button" className="btn" onClick={() => location.reload()}>{t('Reload')}</button>
            </div>
          )}
          {isLost && (
            <div className="notice bad" role="alert" style={{ marginBlockEnd: 12 }}>
              <Icon of="bad" />
              <span className="grow">{cluster.dataUpdatedAt ? t('Not heard from the broker since {{time}}. This page tries again by itself.', { time: clock(cluster.dataUpdatedAt) }) : t('The broker does not answer. This page tries again by itself.')}</span>
              <button type="button" className="btn bare" onClick={() => void cluster.refetch()}>{t('Try now')}</button>
            </div>
          )}
          {closed ? <div className="stack"><h1>{t(closed.name)}</h1><section className="panel"><Locked needs={`${closed.needs} cluster`} /></section></div> : <Outlet />}
        </main>
      </div>
      {isFinding && <Find onClose={() => finding(false)} />}
    </>
  )
}
