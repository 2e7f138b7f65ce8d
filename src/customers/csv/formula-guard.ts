/**
 * A spreadsheet evaluates a cell that starts with `=`, `+`, `-` or `@`. An export puts an apostrophe in front of such a
 * cell, and an import removes it. An export also turns `'=1` into `''=1`, or the import would remove the cell's own
 * apostrophe.
 */
const FORMULA = /^'*[=+\-@\t\r]/;

export function protectCell(text: string): string {
  return FORMULA.test(text) ? `'${text}` : text;
}

export function unprotectCell(text: string): string {
  return text.startsWith("'") && FORMULA.test(text) ? text.slice(1) : text;
}
