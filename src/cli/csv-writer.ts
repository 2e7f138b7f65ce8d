import { type CsvRow, formatCsvRow } from '../customers/csv/csv-row.ts';
import { type Output, printLines } from './output.ts';

/** Prints one page of rows. Control characters are escaped only in a terminal, so redirected output is exact. */
export async function printCsv(rows: readonly CsvRow[], output: Output): Promise<void> {
  const lines = rows.map(formatCsvRow);
  if (output.write === undefined) printLines(lines, output);
  else await output.write(lines.map((line) => `${line}\n`).join(''));
}
