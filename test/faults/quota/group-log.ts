/** Extracts leaders and ledger divergences from the voters' logs. */

/** A line of LOG_FORMAT=json. */
export interface LogLine {
  readonly level: string;
  readonly message: string;
  readonly fields: Readonly<Record<string, unknown>>;
}

export function parseLogLines(output: string): LogLine[] {
  return output.split('\n').flatMap((text) => {
    if (!text.startsWith('{')) return [];
    const { level, '@message': message, ...fields } = JSON.parse(text) as Record<string, unknown>;
    return [{ level: String(level), message: String(message), fields }];
  });
}

/** Log output by replica ID, across restarts. */
export type Logs = ReadonlyMap<string, string>;

/** Returns each term's leaders. A term must never have more than one. */
export function findLeadersByTerm(logs: Logs): Map<number, Set<string>> {
  const leaders = new Map<number, Set<string>>();
  for (const [id, output] of logs) {
    for (const { message, fields } of parseLogLines(output)) {
      if (message !== 'quota voter changed' || fields['role'] !== 'leader') continue;
      const term = Number(fields['term']);
      leaders.set(term, (leaders.get(term) ?? new Set()).add(id));
    }
  }
  return leaders;
}

/** Returns the lines that report diverged ledgers. */
export function findDivergences(logs: Logs): string[] {
  return [...logs.values()]
    .flatMap(parseLogLines)
    .filter(({ message }) => message.includes('different ledgers'))
    .map(({ message, fields }) => `${message} ${JSON.stringify(fields)}`);
}
