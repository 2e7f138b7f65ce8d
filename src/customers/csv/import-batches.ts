/** How the CLI and the console split a file into rows, and rows into requests. */
import type { CustomerRow } from './table-reader.ts';

/** The most rows that the API accepts in one request. */
export const BATCH_ROWS = 250;
/** Caps the customer limits in one request. Each adds three JSON values, and the API caps the values per request. */
const REQUEST_LIMITS_MAX = 600;
/** Without a maximum, an unclosed quote would collect the rest of the file in memory. */
const ROW_BYTES_MAX = 1_048_576;

/** Returns the options of csv-parse. */
export function getCsvOptions(separator: string) {
  return {
    delimiter: separator,
    record_delimiter: ['\r\n', '\n', '\r'],
    max_record_size: ROW_BYTES_MAX,
    relax_column_count: true,
    relax_quotes: true,
    trim: true,
  };
}

/** Starts a new request whenever the rows so far contain REQUEST_LIMITS_MAX limits. */
export function* splitByLimits(rows: readonly CustomerRow[]): Generator<CustomerRow[]> {
  let part: CustomerRow[] = [];
  let limits = 0;
  for (const row of rows) {
    part.push(row);
    limits += row.change.limits.length;
    if (limits < REQUEST_LIMITS_MAX) continue;
    yield part;
    [part, limits] = [[], 0];
  }
  if (part.length > 0) yield part;
}
