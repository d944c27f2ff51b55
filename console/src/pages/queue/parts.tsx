// What the pages of queues and dead letters share. The shapes are those of /openapi.json.
import type { Config, Entry, Member, Right, Step } from '../../api'
import { count } from '../../format'

interface Counts { ready: number; ready_by_priority: number[]; locked: number; backing_off: number; dead_letters_waiting: number }
export interface Queue extends Counts {
  name: string; topic: string; group: string; unfinished: number; damaged: number; oldest_seconds: number | null; partitions_unknown: number; problems: string[]
  counters: Record<'accepted' | 'released' | 'rejected' | 'exhausted' | 'expired' | 'dead_lettered' | 'retention_lost' | 'skipped' | 'requeued', number>
}
export interface QueueDetails extends Queue { partitions: (Counts & { partition: number; start: number; end: number })[]; members: Member[] | null; configs: Config[] | null; may: Right[] }
export interface Heap { topic: string; source: string | null; group: string | null; open: number; partial: boolean; oldest: string | null; reasons: Record<string, number>; waiting: number }
export interface Letter extends Entry {
  letter: string; open: boolean; origin: { topic: string; group: string; partition: number; offset: number } | null
  reason: string; message: string | null; client: string | null; deliveries: number | null
}
export interface Letters { letters: Letter[]; next: string | null; may_close: boolean }
export interface LetterPlan { plan: Step[]; put_back?: number; copied?: number; skipped?: number; purged?: number; next: string | null; until: string }

/** A count; zero steps back. */
export const Figure = ({ of }: { of: number }) => <span className={of ? undefined : 'muted'}>{count(of)}</span>

export const reasons: Record<string, string> = { rejected: 'rejected', attempts: 'out of attempts', expired: 'expired', unknown: 'unknown' }
