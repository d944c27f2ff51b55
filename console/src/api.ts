// Asking the broker, and what it answers. The shapes are those of /openapi.json.
import { keepPreviousData, useQuery } from '@tanstack/react-query'
import { home } from './home'

export interface Problem { code: string; title: string; detail: string; why: string; fix: string; status: number; request: string | null }

/** What the broker refused, or that it cannot be reached. */
export class Failure extends Error {
  constructor(readonly problem: Problem) {
    super(problem.detail)
  }
}

const unreachable = (why: string): Problem => ({
  code: '', title: 'the broker does not answer', detail: why, status: 0, request: null,
  why: 'it stopped, or the network between is cut', fix: 'this page tries again by itself',
})

/** Fires `missing` when the broker wants a login. */
export const logins = new EventTarget()

export async function ask<T>(path: string, options: { method?: string; body?: unknown; signal?: AbortSignal; authorization?: string } = {}): Promise<T> {
  const { method = 'GET', body, signal, authorization } = options
  const request: RequestInit = { method, headers: { accept: 'application/json', ...(authorization && { authorization }) } }
  if (signal) request.signal = signal
  if (body !== undefined) {
    request.body = JSON.stringify(body)
    request.headers = { ...request.headers, 'content-type': 'application/json' }
  }
  let response: Response
  try {
    response = await fetch(new URL(path, home), request)
  } catch (error) {
    if (signal?.aborted) throw error
    throw new Failure(unreachable(String(error)))
  }
  if (response.status === 401) logins.dispatchEvent(new Event('missing'))
  const text = await response.text()
  const answer = text ? JSON.parse(text) : null
  // Health answers 503 with its checks, which is no failure of the question.
  if (!response.ok && response.headers.get('content-type')?.includes('problem')) throw new Failure(answer as Problem)
  return answer as T
}

export const query = (values: Record<string, string | number | boolean | null | undefined>): string => {
  const pairs = Object.entries(values).filter(([, value]) => value !== undefined && value !== null && value !== '' && value !== false)
  return pairs.length ? `?${new URLSearchParams(pairs.map(([name, value]) => [name, String(value)]))}` : ''
}

const isDenial = (error: Failure | null) => error instanceof Failure && [401, 403].includes(error.problem.status)

/** Asks again every so many seconds while the page is seen; old values stay until new ones come. */
export const useAsk = <T>(path: string | null, seconds = 5) =>
  useQuery<T, Failure>({
    queryKey: ['ask', path],
    queryFn: ({ signal }) => ask<T>(path ?? '', { signal }),
    enabled: path !== null,
    // Every denial is an event of the audit log, so a page does not repeat one by itself.
    refetchInterval: ({ state }) => !isDenial(state.error) && seconds * 1000,
    retry: (failures, error) => failures < 1 && !isDenial(error),
    placeholderData: keepPreviousData,
  })

export interface Cluster {
  cluster: string; name: string; colour: string | null; production: boolean; alerts: number; kafka: string; broker: number; version: string
  console: string; uptime_seconds: number; data_directory: string | null; cores: number; topics: number; partitions: number; brokers: { id: number }[]
}
export interface Page<T> { items: T[]; total: number; of: number; next: number | null }
export interface List<T> { items: T[]; total: number }
export interface Topic {
  name: string; internal: boolean; partitions: number; unknown_partitions: number; records: number; size_bytes: number; newest: string | null; groups: number | null
  records_in_per_second: number | null; bytes_in_per_second: number | null; bytes_out_per_second: number | null; may?: Right[]
  view: { of: string | null; filter: string | null; newest: boolean | null } | null
}
export interface Partition {
  partition: number; leader: number | null; replicas: number[]; in_sync: number[]; core: number | null; start: number | null; end: number | null; size_bytes: number | null; newest: string | null
}
export interface Config { name: string; value: string | null; source: string; default: string | null; about: string; changes: 'now' | 'at start' }
export interface Lag {
  lag_records: number | null; lag_bytes: number | null; lag_seconds: number | null; partitions_unknown: number
  trend: 'caught up' | 'catching up' | 'steady' | 'falling behind' | 'stuck' | 'nobody reads' | null
  caught_up_in_seconds: number | null; grows_per_second: number | null
}
export interface Group extends Lag { name: string; state: string; protocol_type: string; members: number; topics: number; topic: string | null }
export interface Member { member: string; instance: string | null; client: string; host: string }
export interface GroupPartition {
  topic: string; partition: number; committed: number; start: number | null; end: number | null
  lag_records: number | null; lag_bytes: number | null; lag_seconds: number | null
}
export interface GroupDetails extends Lag { name: string; state: string; protocol: string; members: Member[]; partitions: GroupPartition[]; may: Right[] }
export interface Step { what: string; before: unknown; after: unknown; effect: string }
export interface Change { id: number; time: string; what: string; by: string | null; state: 'waiting' | 'done' | 'undone'; undo_until: string | null }
export interface Changed { plan: Step[]; change?: Change; problem?: Problem | null }
export type Value = { type: 'string'; data: string } | { type: 'binary'; data: string } | { type: 'json'; text: string } | { type: 'cut'; bytes: number } | null
export interface Header { name: string; value: Value }
export interface Entry { partition: number; offset: number; timestamp: string | null; key: Value; value: Value; headers: Header[] }
export interface Entries { records: Entry[]; next: string; records_gone?: number; undecodable?: number }
export interface Search {
  records: Entry[]; found: number; scanned_records: number; of_records: number; scanned_bytes: number; of_bytes: number
  undecodable: number; seconds_left: number | null; ended: 'complete' | 'limit' | 'time' | null; next: string | null
}
export interface LogEvent { time: string; level: string; part: string; message: string; fields: Record<string, unknown> }
export interface History { from: string; step_seconds: number; series: Record<string, (number | null)[]> }
export interface Latency { limits_seconds: number[]; rows: { time: string; counts: number[] }[] }
export interface Slow { time: string; request: string; core: number; seconds: number; blame: string | null; parts: { what: string; core: number; from_seconds: number; seconds: number }[] }
export interface Health { ok: boolean; checks: { check: string; ok: boolean; found: string; fix: string | null }[] }
export interface Alert {
  rule: string; series: string; severity: string; state: 'pending' | 'firing' | 'over'; value: number; limit: string; since: string; until: string | null
  text: string; fix: string; silent_until: string | null
}
export interface Alerts { items: Alert[]; past: Alert[] }
export interface Rule { name: string; built_in: boolean; series: string; above?: number; below?: number; for: string; severity: 'warning' | 'critical'; to: string[]; about: string; off: boolean }
export type Sink = { name: string; kind: string; error: string | null } & Record<string, unknown>
export interface Load { pattern: string; record_bytes: number; connections: number; records_per_second: number; megabytes_per_second: number; p99_seconds: number | null }
export interface MeasuredLoad extends Load { p50_seconds: number | null; p999_seconds: number | null; busy_cpus: number | null }
export interface Scale extends Load { limit_records_per_second: number | null; limit_error_percent: number | null; price_per_megabyte_per_second: number | null }
export interface Benchmark {
  id: number; time: string; state: 'running' | 'done' | 'stopped' | 'failed'; loads: number; measured: number; ended: string | null; error: string | null
  asked: { patterns: string[]; record_bytes: number[]; connections: number[]; acks: string; seconds: number }
}
export interface Measured extends Benchmark { steps: MeasuredLoad[]; summary: Scale[] }
export interface Finding { check: string; verdict: 'ok' | 'warning' | 'blocking'; found: string; fix: string | null }
export interface Core {
  core: number; partitions: number; connections: number; core_late_seconds: number; tail_memory_bytes: number; cache_memory_bytes: number
  log_reads_total: number; log_read_misses_total: number
  device_write_seconds: Times; device_read_seconds: Times; [name: string]: unknown
}
export interface Times { count: number; p50: number | null; p99: number | null; p999: number | null }
export type Right = 'READ' | 'WRITE' | 'CREATE' | 'DELETE' | 'ALTER' | 'DESCRIBE' | 'DESCRIBE_CONFIGS' | 'ALTER_CONFIGS'
export interface Me { user: string | null; proof: string; roles: string[]; address: string; session: boolean; expires: string | null; may: Right[]; reads_audit: boolean }
export interface User { name: string; mechanisms: string[]; roles: string[] }
export interface Role { name: string; built_in: boolean; members: string[]; entries: number }
export interface Acl { principal: string; permission: string; operation: string; type: string; name: string; pattern: 'literal' | 'prefixed'; host: string }
export interface Verdict { allowed: boolean; rule: string }
export interface Token { id: string; user: string; creator: string; roles: string[]; created: string; expires: string; token?: string }
export interface AuditEvent {
  seq: number; time: string; principal: string; address: string; action: string; resource: string; result: 'allowed' | 'denied' | 'failed'; rule: string; detail?: string; count: number
}
export interface AuditEvents { items: AuditEvent[]; next: number | null }
export interface Node {
  id: number; host: string; port: number; rack: string | null; state: string; since: string | null; role: string; duty: string
  leaders: number; replicas: number; in_sync: number; lag: number; disk_used_bytes: number | null; disk_free_bytes: number | null
}
export interface WeakPartition {
  topic: string; partition: number; state: string; leader: number | null; replicas: number[]; in_sync: number[]; behind: { broker: number; reason: string | null }[]
}
export interface Move { topic: string; partition: number; from: number[]; to: number[]; waits_for: number[]; throttle: number | null }
export interface Status {
  broker: number; controller: number | null; voters: number[]; nodes: Node[]; below_strength: WeakPartition[]; problems: { what: string; fix: string }[]
  partitions: { total: number; not_preferred: number; offline: number; below_minimum: number; damaged: number; under_replicated: number }
  moves: { partitions: number; bytes_left: number | null; seconds_left: number | null; items: Move[] }
}
export interface Turn { time: string; broker: number | null; state: string; controller?: number | null; voters?: number[] }
export type Fault = 'pause' | 'kill' | 'cut' | 'slow_disk'
export interface FaultRun {
  id: string; time: string; by: string; fault: Fault; broker: number; peer: number | null; delay_ms: number | null; seconds: number
  state: 'running' | 'recovering' | 'recovered' | 'not_recovered'; elapsed_seconds: number | null
  detection_seconds: number | null; failover_seconds: number | null; recovery_seconds: number | null
}
export interface GameDay { armed: boolean; armed_by: string | null; armed_until: string | null; may: boolean; runs: FaultRun[] }
