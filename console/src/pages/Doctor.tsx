// What of this machine helps or hinders the broker.
import { useState } from 'react'
import { useTranslation } from 'react-i18next'
import { Failure, useAsk, type Finding, type Health, type List, type Problem } from '../api'
import { OneBroker } from '../parts/brokers'
import { useMay } from '../frame/me'
import { home } from '../home'
import { Icon } from '../parts/Icon'
import { Answered, Refusal } from '../parts/said'
import { Table } from '../parts/Table'

const moods = { ok: 'ok', warning: 'warn', blocking: 'bad' } as const

export function Doctor() {
  const { t } = useTranslation()
  const may = useMay()
  // It measures the device: now and then is enough.
  const doctor = useAsk<List<Finding>>('v1/doctor', 600)
  const health = useAsk<Health>('health/ready')
  const [problem, fail] = useState<Problem | null>(null)
  const bundle = async () => {
    const answer = await fetch(new URL('v1/doctor/bundle', home), { method: 'POST' })
    if (!answer.ok) return fail((await answer.json()) as Problem)
    const link = document.createElement('a')
    link.href = URL.createObjectURL(await answer.blob())
    link.download = 'rapidmq-bundle.tar.gz'
    link.click()
    URL.revokeObjectURL(link.href)
  }
  const checks: Finding[] = (health.data?.checks ?? []).map((one) => ({ check: one.check, verdict: one.ok ? 'ok' : 'blocking', found: one.found, fix: one.fix }))
  const all = doctor.data && [...checks, ...doctor.data.items]
  const bad = all?.filter((one) => one.verdict !== 'ok').length ?? 0
  return (
    <div className="stack">
      <div className="head" style={{ margin: 0 }}>
        <OneBroker title={t('Doctor')} />
        <span className="muted grow" role="status">{all ? (bad ? t('{{count, number}} findings', { count: bad }) : t('All is well.')) : t('Looking…')}</span>
        <button type="button" className="btn" onClick={() => void doctor.refetch()}>{t('Look again')}</button>
        {may('ALTER') && <button type="button" className="btn" onClick={() => void bundle()} title={t('Configuration, metrics, alerts and log, without records and secrets.')}>{t('Archive for support')}</button>}
      </div>
      {problem && <Refusal problem={problem} />}
      <section className="panel">
        <Answered error={doctor.error instanceof Failure ? doctor.error : null} retry={doctor.refetch}>
          <Table name={t('Findings')} rows={all} keyOf={(one) => one.check} columns={[
            { title: t('Check'), show: (one) => <span className="bar"><span className={moods[one.verdict]}><Icon of={moods[one.verdict]} /></span><b className="strong" translate="no">{one.check}</b></span> },
            { title: t('Verdict'), show: (one) => <span className={moods[one.verdict]}>{t(one.verdict)}</span> },
            { title: t('What was found'), className: 'words', show: (one) => <span translate="no">{one.found}</span> },
            { title: t('What to do'), className: 'words', show: (one) => <span translate="no">{one.fix}</span> },
          ]} />
        </Answered>
      </section>
    </div>
  )
}
