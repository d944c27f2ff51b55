// Consumer groups and how far they are behind.
import { Link } from '@tanstack/react-router'
import { useTranslation } from 'react-i18next'
import { query, useAsk, type Group, type Page } from '../api'
import { useView } from '../frame/view'
import { bytes, count, duration } from '../format'
import { Amount, Answered, Command, isWorrying, State, useTrend } from '../parts/said'
import { Filter, Pages, Table } from '../parts/Table'

/** All groups, or those that read one topic. */
export function GroupsTable({ topic }: { topic?: string }) {
  const { t } = useTranslation()
  const trend = useTrend()
  const [view, set] = useView()
  const sort = view.sort ?? '-lag_records'
  const page = Number(view.page ?? 1)
  const groups = useAsk<Page<Group>>(`v1/groups${query({ q: view.q, sort, page, limit: 100, topic })}`)
  const why = t('no committed offset that fits a partition')
  const said = groups.data ? t('{{shown, number}} of {{count, number}} groups', { shown: groups.data.total, count: groups.data.of }) : ''
  return (
    <div className="stack">
      <Filter value={view.q ?? ''} onChange={(q) => set({ q, page: undefined })} said={said} />
      <section className="panel">
        <Answered error={groups.error} retry={groups.refetch}>
          {groups.data?.of === 0 ? (
            <div className="pad stack">
              <h2>{topic ? t('No group reads this topic') : t('No groups yet')}</h2>
              <p className="muted">{t('A group is a set of consumers that share the partitions of a topic. It appears here with its first commit.')}</p>
              {!topic && <Command>kcat -G billing orders</Command>}
            </div>
          ) : (
            <Table name={t('Groups')} rows={groups.data?.items} keyOf={(group) => group.name} sort={sort} onSort={(next) => set({ sort: next, page: undefined })} isOld={groups.isPlaceholderData} columns={[
              { title: t('Name'), sort: 'name', show: (group) => (group.protocol_type === 'share'
                ? <Link to="/queues" search={{ q: `*/${group.name}` } as never} translate="no">{group.name}</Link>
                : <Link to="/groups/$group" params={{ group: group.name }} translate="no">{group.name}</Link>) },
              { title: t('State'), show: (group) => <State of={group.state} /> },
              { title: t('Members'), number: true, sort: 'members', show: (group) => count(group.members) },
              { title: t('Topic'), show: (group) => <span translate="no">{group.topic ?? '—'}{group.topics > 1 && <span className="muted"> +{group.topics - 1}</span>}</span> },
              { title: t('Behind, records'), number: true, sort: 'lag_records', show: (group) => <Amount of={group.lag_records} why={why} /> },
              { title: t('Size'), number: true, show: (group) => <Amount of={group.lag_bytes} show={bytes} why={why} /> },
              { title: t('Time'), number: true, show: (group) => <Amount of={group.lag_seconds} show={duration} why={why} /> },
              { title: t('Trend'), show: (group) => <span className={isWorrying(group) ? 'warn' : undefined}>{trend(group)}</span> },
            ]} />
          )}
          <Pages page={page} next={groups.data?.next} onPage={(next) => set({ page: String(next) })} />
        </Answered>
      </section>
    </div>
  )
}

export function Groups() {
  const { t } = useTranslation()
  return <div className="stack"><h1>{t('Groups')}</h1><GroupsTable /></div>
}
