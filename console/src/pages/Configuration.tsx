// What the broker runs with.
import { useTranslation } from 'react-i18next'
import { useAsk, type Config, type List } from '../api'
import { OneBroker } from '../parts/brokers'
import { useMay } from '../frame/me'
import { Settings } from '../parts/Settings'

export function Configuration() {
  const { t } = useTranslation()
  const isAllowed = useMay()('ALTER_CONFIGS')
  const configs = useAsk<List<Config>>('v1/configs', 30)
  return (
    <div className="stack">
      <OneBroker title={t('Configuration')} />
      <Settings configs={configs.data?.items} error={configs.error} retry={configs.refetch} change={{
        isAllowed, path: 'v1/configs', wrap: (values) => values,
        command: (key, value) => `curl -X PATCH ${document.baseURI}v1/configs -d '${JSON.stringify({ [key]: value })}'`,
      }} />
    </div>
  )
}
