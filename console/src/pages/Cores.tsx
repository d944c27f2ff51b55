// How the data cores share the work, and what the device does.
import { useTranslation } from 'react-i18next'
import { query, useAsk, type Core, type List } from '../api'
import { useChosenBroker } from '../frame/cluster'
import { OneBroker } from '../parts/brokers'
import { bytes, count, decimal, duration, percent } from '../format'
import { Chart, Spark } from '../parts/Chart'
import { Amount, Answered } from '../parts/said'
import { Table } from '../parts/Table'
import { newest, Tile, useHistory } from './Overview'

export function Cores() {
  const { t } = useTranslation()
  const broker = useChosenBroker()
  const cores = useAsk<List<Core>>(`v1/cores${query({ broker })}`, 2)
  const rows = cores.data?.items
  const busy = (core: Core) => `cores/${core.core}/busy_share`
  const { data, values } = useHistory([...(rows ?? []).slice(0, 64).map(busy), 'device_write_p99_seconds', 'cpu_cores', 'connections', 'disk_free_bytes'], 2, broker)
  const shares = (rows ?? []).map((core) => newest(values(busy(core))) ?? 0)
  const most = Math.max(...shares, 0)
  const balance = most > 0.01 ? shares.reduce((sum, one) => sum + one, 0) / shares.length / most : null
  const cpu = newest(values('cpu_cores'))
  const free = newest(values('disk_free_bytes'))
  const device = newest(values('device_write_p99_seconds'))
  const hits = (core: Core) => (core.log_reads_total ? 1 - core.log_read_misses_total / core.log_reads_total : null)
  return (
    <div className="stack">
      <OneBroker title={t('Cores and storage')} canChoose />
      <section className="panel">
        <dl className="tiles">
          <Tile name={t('Balance')} figure={balance === null ? null : [decimal(balance), '']}>{balance === null ? t('hardly any work') : balance < 0.7 ? t('one core has much more to do than the others') : t('the cores share the work well')}</Tile>
          <Tile name={t('CPU')} figure={cpu === null ? null : [decimal(cpu), t('cores')]} />
          <Tile name={t('Device write, p99')} figure={device === null ? null : (duration(device).split(' ') as [string, string])} />
          <Tile name={t('Disk, free')} figure={free === null ? null : (bytes(free).split(' ') as [string, string])} />
        </dl>
        <div className="charts">
          <Chart title={t('Busy')} unit="%" from={data?.from} step={data?.step_seconds ?? 1} show={decimal} lines={(rows ?? []).slice(0, 6).map((core) => ({ name: t('core {{core}}', { core: core.core }), values: values(busy(core)).map((value) => (value === null ? null : value * 100)) }))} />
          <Chart title={t('Device writes')} unit={t('ms, log scale')} from={data?.from} step={data?.step_seconds ?? 1} show={decimal} log lines={[{ name: 'p99', values: values('device_write_p99_seconds').map((value) => (value === null ? null : value * 1000)) }]} />
        </div>
      </section>
      <section className="panel">
        <Answered error={cores.error} retry={cores.refetch}>
          <Table name={t('Cores')} rows={rows} keyOf={(core) => core.core} columns={[
            { title: t('Core'), number: true, show: (core) => core.core },
            { title: t('Busy'), number: true, show: (core) => <Amount of={newest(values(busy(core)))} show={percent} /> },
            { title: t('Over time'), show: (core) => <Spark values={values(busy(core))} /> },
            { title: t('Partitions'), number: true, show: (core) => count(core.partitions) },
            { title: t('Connections'), number: true, show: (core) => count(core.connections) },
            { title: t('Tails'), number: true, show: (core) => bytes(core.tail_memory_bytes) },
            { title: t('Cache'), number: true, show: (core) => bytes(core.cache_memory_bytes) },
            { title: t('Reads from memory'), number: true, show: (core) => <Amount of={hits(core)} show={percent} why={t('nothing was read yet')} /> },
            { title: t('Device write, p99'), number: true, show: (core) => <Amount of={core.device_write_seconds.p99} show={duration} why={t('nothing was written yet')} /> },
            { title: t('Late'), number: true, show: (core) => duration(core.core_late_seconds) },
          ]} />
        </Answered>
      </section>
    </div>
  )
}
