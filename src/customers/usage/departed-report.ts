/** The last report of a process that stopped during an outage. A sibling writes it to the usage journal in its name. */
import type { JournalRecord, JournalState } from './journal.ts';

type RecordList = readonly (readonly [field: string, record: JournalRecord])[];

export interface DepartedReport {
  readonly process: string;
  /** The journal's state as the process last saw it. */
  readonly known: JournalState | undefined;
  /** The records of each sequence number, oldest first. The journal skips a number that it already has. */
  parts: readonly (readonly [sequence: number, records: RecordList])[];
}

const PROCESS_PATTERN = /^[\da-f]{16}$/;

export function isDepartedReport(value: unknown): value is DepartedReport {
  const { process, known, parts } = (value ?? {}) as Readonly<Record<string, unknown>>;
  return (
    typeof process === 'string' &&
    PROCESS_PATTERN.test(process) &&
    (known === undefined || isKnownState(known)) &&
    Array.isArray(parts) &&
    parts.every(
      (part) => Array.isArray(part) && Number.isSafeInteger(part[0]) && isRecordList(part[1]),
    )
  );
}

/** Checks the fields that usage-journal.lua reads. */
function isKnownState(value: unknown): boolean {
  const { epoch, since, at, hits } = (value ?? {}) as Readonly<Record<string, unknown>>;
  return typeof epoch === 'string' && [since, at, hits].every(Number.isFinite);
}

function isRecordList(value: unknown): boolean {
  return (
    Array.isArray(value) &&
    value.every((item) => {
      const [field, record] = Array.isArray(item) ? (item as unknown[]) : [];
      const isRecord =
        Array.isArray(record) && record.length === 4 && record.every(Number.isFinite);
      return typeof field === 'string' && field.includes(' ') && isRecord;
    })
  );
}
