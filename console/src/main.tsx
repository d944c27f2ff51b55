// The console's start.
import { home } from './home'
import { QueryClient, QueryClientProvider } from '@tanstack/react-query'
import { createRootRoute, createRoute, createRouter, lazyRouteComponent as later, RouterProvider, type RouteComponent } from '@tanstack/react-router'
import { StrictMode } from 'react'
import { createRoot } from 'react-dom/client'
import { Frame } from './frame/Frame'
import { Gate } from './frame/Gate'
import { Toasts } from './frame/toasts'
import { start } from './i18n'
import { Group } from './pages/Group'
import { Groups } from './pages/Groups'
import { Latency } from './pages/Latency'
import { Missing } from './pages/Missing'
import { Overview } from './pages/Overview'
import { Topic } from './pages/Topic'
import { Topics } from './pages/Topics'
import './tokens.css'
import './style.css'

const root = createRootRoute({
  component: Frame,
  notFoundComponent: Missing,
  validateSearch: (search: Record<string, unknown>) => search as Record<string, string | undefined>,
})
const page = (path: string, component: RouteComponent) => createRoute({ getParentRoute: () => root, path, component })
const tree = root.addChildren([
  page('/', Overview), page('/latency', Latency), page('/topics', Topics), page('/topics/$topic', Topic), page('/groups', Groups),
  page('/groups/$group', Group), page('/cores', later(() => import('./pages/Cores'), 'Cores')), page('/alerts', later(() => import('./pages/Alerts'), 'Alerts')), page('/doctor', later(() => import('./pages/Doctor'), 'Doctor')), page('/bench', later(() => import('./pages/Bench'), 'Bench')), page('/events', later(() => import('./pages/Events'), 'Events')), page('/configuration', later(() => import('./pages/Configuration'), 'Configuration')), page('/api', later(() => import('./pages/Api'), 'Api')),
  page('/queues', later(() => import('./pages/Queues'), 'Queues')), page('/queues/$topic/$group', later(() => import('./pages/Queue'), 'Queue')),
  page('/dead-letters', later(() => import('./pages/DeadLetters'), 'DeadLetters')), page('/dead-letters/$topic', later(() => import('./pages/DeadLetters'), 'DeadLetterTopic')),
  page('/cluster', later(() => import('./pages/Cluster'), 'Cluster')), page('/game-day', later(() => import('./pages/GameDay'), 'GameDay')),
  page('/registry', later(() => import('./pages/Schemas'), 'Schemas')),
  page('/security', later(() => import('./pages/Security'), 'Security')),
])
const router = createRouter({
  routeTree: tree,
  basepath: home.pathname.replace(/\/$/, '') || '/',
  // Plain text, so that people can read and change an address.
  parseSearch: (text) => Object.fromEntries(new URLSearchParams(text)),
  stringifySearch: (values) => {
    const pairs = Object.entries(values).filter(([, value]) => value !== undefined && value !== '')
    return pairs.length ? `?${new URLSearchParams(pairs as [string, string][])}` : ''
  },
})
const client = new QueryClient({ defaultOptions: { queries: { retryDelay: 1000, staleTime: 500, refetchOnWindowFocus: true } } })

await start()
const place = document.getElementById('console')
if (place) {
  createRoot(place).render(
    <StrictMode>
      <QueryClientProvider client={client}>
        <Gate><Toasts><RouterProvider router={router} /></Toasts></Gate>
      </QueryClientProvider>
    </StrictMode>,
  )
}
