/** Formats CSV whose cells stay text when a spreadsheet opens the file. */
import { protectCell } from './formula-guard.ts';

/** A number is written as it is. Only strings are protected from being read as formulas. */
export type CsvRow = readonly (string | number)[];

export function formatCsv(rows: readonly CsvRow[]): string {
  return rows.map((row) => `${formatCsvRow(row)}\n`).join('');
}

export function formatCsvRow(cells: CsvRow): string {
  return cells
    .map((cell) => (typeof cell === 'number' ? cell : quote(protectCell(cell))))
    .join(',');
}

/** Also quotes semicolons and tabs, because they separate cells in some locales. */
function quote(text: string): string {
  return /[,;"\t\r\n]|^\s|\s$/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}
