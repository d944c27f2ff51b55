// The mark of a view, with its source and its filter where the user may know them.
import { Link } from '@tanstack/react-router'
import { useTranslation } from 'react-i18next'
import type { Topic } from '../../api'

type View = NonNullable<Topic['view']>

export function ViewTag({ view }: { view: View }) {
  const { t } = useTranslation()
  return <span className="tag" title={view.filter ?? undefined}>{view.of ? t('view of {{name}}', { name: view.of }) : t('view')}</span>
}

export function Shows({ view }: { view: View }) {
  const { t } = useTranslation()
  return (
    <p className="tags" style={{ marginBlock: 4, alignItems: 'center' }}>
      {view.of ? <Link to="/topics/$topic" params={{ topic: view.of }}><ViewTag view={view} /></Link> : <ViewTag view={view} />}
      {view.newest && <span className="tag">{t('newest of each key')}</span>}
      {view.filter && <code translate="no">{view.filter}</code>}
    </p>
  )
}
