// Queues: what waits, what is in hand, and what holds one up.
import { Link } from '@tanstack/react-router'
import { useTranslation } from 'react-i18next'
import { query, useAsk, type Page } from '../api'
import { useView } from '../frame/view'
import { count, duration } from '../format'
import { Icon } from '../parts/Icon'
import { Answered, Command } from '../parts/said'
import { Filter, Pages, Table } from '../parts/Table'
import { Figure, type Queue } from './queue/parts'

function Condition({ queue }: { queue: Queue }) {
  const { t } = useTranslation()
  const [problem] = queue.problems
  if (problem) return <span className="bar warn" title={problem}><Icon of="warn" /><span className="cropped" translate="no">{problem}</span></span>
  if (queue.partitions_unknown) return <span className="bar warn"><Icon of="warn" />{t('{{count}} partitions not known', { count: queue.partitions_unknown })}</span>
  const isWorked = queue.locked + queue.backing_off > 0
  return <span className="tag"><i className={isWorked || queue.unfinished === 0 ? 'dot' : 'dot off'} />{queue.unfinished === 0 ? t('caught up') : isWorked ? t('at work') : t('waits for a worker')}</span>
}

export function Queues() {
  const { t } = useTranslation()
  const [view, set] = useView()
  const sort = view.sort ?? '-ready'
  const page = Number(view.page ?? 1)
  const queues = useAsk<Page<Queue>>(`v1/queues${query({ q: view.q, sort, page, limit: 100 })}`)
  const said = queues.data ? t('{{shown, number}} of {{all, number}}', { shown: queues.data.total, all: queues.data.of }) : ''
  return (
    <div className="stack">
      <h1>{t('Queues')}</h1>
      <Filter value={view.q ?? ''} onChange={(q) => set({ q, page: undefined })} said={said} />
      <section className="panel">
        <Answered error={queues.error} retry={queues.refetch}>
          {queues.data?.of === 0 ? (
            <div className="pad stack">
              <h2>{t('No queues yet')}</h2>
              <p className="muted">{t('A queue hands each record of a topic to one worker of a group. It appears here with its first worker, or with this command.')}</p>
              <Command>rapidmq queue start orders billing --at start</Command>
            </div>
          ) : (
            <Table name={t('Queues')} rows={queues.data?.items} keyOf={(queue) => queue.name} sort={sort} onSort={(next) => set({ sort: next, page: undefined })} isOld={queues.isPlaceholderData} columns={[
              { title: t('Topic, group'), sort: 'name', show: ({ topic, group }) => <Link to="/queues/$topic/$group" params={{ topic, group }} translate="no">{topic} <span className="muted">/</span> {group}</Link> },
              { title: t('Ready'), number: true, sort: 'ready', className: 'roomy', show: (queue) => <Figure of={queue.ready} /> },
              { title: t('Locked'), number: true, sort: 'locked', className: 'roomy', show: (queue) => <Figure of={queue.locked} /> },
              { title: t('Backing off'), number: true, className: 'roomy', show: (queue) => <Figure of={queue.backing_off} /> },
              { title: t('Oldest'), number: true, className: 'roomy', show: (queue) => queue.oldest_seconds !== null && duration(queue.oldest_seconds) },
              { title: t('Accepted'), number: true, className: 'roomy', show: (queue) => count(queue.counters.accepted) },
              { title: t('Given up'), number: true, className: 'roomy', show: ({ counters }) => <Figure of={counters.rejected + counters.exhausted} /> },
              { title: t('State'), clip: true, className: 'apart', show: (queue) => <Condition queue={queue} /> },
            ]} />
          )}
          <Pages page={page} next={queues.data?.next} onPage={(next) => set({ page: String(next) })} />
        </Answered>
      </section>
    </div>
  )
}
