// JSON as it was written, to the last digit: taken apart as text, never as numbers.
import type { ReactNode } from 'react'

const token = /"(?:\\.|[^"\\])*"|[{}[\],:]|[^\s{}[\],:"]+/g

/** Keys and signs are quiet, values speak. With `isTall` one thing a line. */
export function Json({ text, isTall = false }: { text: string; isTall?: boolean }) {
  const parts: ReactNode[] = []
  const tokens = text.match(token) ?? []
  let depth = 0
  // Keys and signs between two values share one element: the number of elements decides how long a large value takes.
  let quiet = ''
  const line = () => { if (isTall) quiet += `\n${'  '.repeat(depth)}` }
  tokens.forEach((part, at) => {
    const isKey = part.startsWith('"') && tokens[at + 1] === ':'
    const isSign = part.length === 1 && '{}[],:'.includes(part)
    const isEmpty = (part === '}' && tokens[at - 1] === '{') || (part === ']' && tokens[at - 1] === '[')
    if (part === '}' || part === ']') {
      depth -= 1
      if (!isEmpty) line()
    }
    if (isKey || isSign) quiet += part === ':' && isTall ? ': ' : part
    else {
      parts.push(<u key={at}>{quiet}</u>, part)
      quiet = ''
    }
    if (part === '{' || part === '[') {
      depth += 1
      if (!['}', ']'].includes(tokens[at + 1] ?? '')) line()
    } else if (part === ',') line()
  })
  return <>{parts}<u>{quiet}</u></>
}
