import { type CsvRow, formatCsv, formatCsvRow } from '../../customers/csv/csv-row.ts';
import { type Output, printLines } from './output.ts';

/** Prints one page of rows. Control characters are escaped only in a terminal, so redirected output is exact. */
export async function printCsv(rows: readonly CsvRow[], output: Output): Promise<void> {
  if (output.write === undefined) printLines(rows.map(formatCsvRow), output);
  else await output.write(formatCsv(rows));
}
