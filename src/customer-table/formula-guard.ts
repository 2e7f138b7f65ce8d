/**
 * A spreadsheet evaluates a cell that starts with `=`, `+`, `-` or `@`. An export puts an apostrophe in front of such a
 * cell, and an import removes it. A cell such as `'=1` also gets an extra apostrophe, so that an import restores it
 * exactly.
 */
const FORMULA = /^'*[=+\-@\t\r]/;

export function protectCell(text: string): string {
  return FORMULA.test(text) ? `'${text}` : text;
}

export function unprotectCell(text: string): string {
  return text.startsWith("'") && FORMULA.test(text) ? text.slice(1) : text;
}
