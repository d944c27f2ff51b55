// Signs, 16 by 16, drawn in the colour of the text beside them.
const shapes = {
  overview: 'M2.5 8.5h4v5h-4zM9.5 2.5h4v11h-4zM2.5 2.5h4v3h-4z',
  latency: 'M2 11.5h3l2-8 2.5 10 1.5-5h3',
  topics: 'M2.5 4h11M2.5 8h11M2.5 12h7',
  groups: 'M8.5 5.5a2.5 2.5 0 1 1-5 0 2.5 2.5 0 0 1 5 0M1.5 13c.5-2.5 2-3.5 4.500-3.5s4 1 4.5 3.5M10.5 3.300a2.5 2.5 0 0 1 0 4.4M12.5 9.900c1.2.6 1.8 1.6 2 3.1',
  cores: 'M4.500 4.5h7v7h-7zM6.5 2v2.5M9.5 2v2.500M6.5 11.5V14M9.5 11.5V14M2 6.5h2.5M2 9.5h2.5M11.5 6.5H14M11.5 9.5H14',
  events: 'M3 2.5h10v11H3zM5.500 5.5h5M5.5 8h5M5.5 10.5h3',
  configuration: 'M2.5 5h6M11.5 5h2M2.5 11h2M7.5 11h6M11.5 5a1.5 1.5 0 1 1-3 0 1.5 1.5 0 0 1 3 0M7.5 11a1.5 1.5 0 1 1-3 0 1.5 1.5 0 0 1 3 0',
  alerts: 'M4 11V7a4 4 0 0 1 8 0v4l1 1H3zM6.8 14h2.4',
  doctor: 'M13.5 8a5.5 5.5 0 1 1-11 0 5.5 5.5 0 0 1 11 0M8 5.5v5M5.5 8h5',
  bench: 'M2 12.5a6 6 0 1 1 12 0M8 12.5l3-5M2 12.5h2M12 12.5h2M8 6.500v1.5',
  security: 'M8 2 3 3.8v4c0 3 2 5.2 5 6.2 3-1 5-3.2 5-6.2v-4zM6 8l1.5 1.5L10 6.5',
  user: 'M10.5 5.5a2.5 2.5 0 1 1-5 0 2.5 2.5 0 0 1 5 0M3 13.5c.5-2.3 2.2-3.3 5-3.3s4.5 1 5 3.3',
  lock: 'M3.5 7h9v6.5h-9zM5.5 7V5a2.5 2.5 0 0 1 5 0v2M8 9.5V11',
  api: 'M5 4.5 1.5 8 5 11.5M11 4.5 14.5 8 11 11.5',
  find: 'M11 7a4 4 0 1 1-8 0 4 4 0 0 1 8 0M10 10l3.5 3.5',
  theme: 'M13.5 8a5.5 5.5 0 1 1-11 0 5.5 5.5 0 0 1 11 0M8 2.5v11M8 5.5l4.500-1M8 8h5.500M8 10.5l4.5 1',
  down: 'm4 6 4 4 4-4',
  up: 'm4 10 4-4 4 4',
  close: 'm4 4 8 8M12 4l-8 8',
  warn: 'M8 2.5 14 13H2zM8 6.5v3M8 11.3v.1',
  bad: 'M13.5 8a5.5 5.5 0 1 1-11 0 5.5 5.5 0 0 1 11 0M8 5v3.5M8 10.9v.1',
  ok: 'm3.5 8.5 3 3 6-7',
  copy: 'M5.5 5.5h8v8h-8zM3.5 10.5h-1v-8h8v1',
  go: 'M3 8h10M9.500 4.500 13 8l-3.5 3.5',
} as const

export type Sign = keyof typeof shapes

export const Icon = ({ of }: { of: Sign }) => (
  <svg className="i" viewBox="0 0 16 16" aria-hidden="true"><path d={shapes[of]} /></svg>
)
