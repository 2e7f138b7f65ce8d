/** Formats rows as aligned columns. In a narrow terminal, long cells are truncated in the middle. */
import { escapeInvisible } from '../../core/visible-text.ts';

const GAP = '  ';
/** Cells are not truncated below this width, because they would be unrecognizable. */
const TEXT_WIDTH_MIN = 12;

/** A header that starts with `>` makes its column right-aligned. */
export function formatTable(
  headers: readonly string[],
  rows: readonly (readonly string[])[],
  width = Infinity,
): string[] {
  const isRightAligned = headers.map((header) => header.startsWith('>'));
  const allRows = [headers.map((header) => header.replace(/^>/, '')), ...rows].map((row) =>
    row.map(escapeInvisible),
  );
  const widths = headers.map((_, column) =>
    allRows.reduce((widest, row) => Math.max(widest, row[column]?.length ?? 0), 0),
  );
  const gaps = GAP.length * (widths.length - 1);
  for (;;) {
    const excess = widths.reduce((sum, columnWidth) => sum + columnWidth, gaps) - width;
    const textWidths = widths.map((columnWidth, column) =>
      isRightAligned[column] ? 0 : columnWidth,
    );
    const widest = Math.max(...textWidths);
    const widestColumn = textWidths.indexOf(widest);
    if (excess <= 0 || widest <= TEXT_WIDTH_MIN) break;
    widths[widestColumn] = Math.max(TEXT_WIDTH_MIN, widest - excess);
  }
  return allRows.map((row) =>
    row
      .map((text, column) => {
        const columnWidth = widths[column] ?? 0;
        const cell = truncateMiddle(text, columnWidth);
        return isRightAligned[column] ? cell.padStart(columnWidth) : cell.padEnd(columnWidth);
      })
      .join(GAP)
      .trimEnd(),
  );
}

function truncateMiddle(text: string, length: number): string {
  if (text.length <= length) return text;
  const headLength = Math.ceil((length - 1) / 2);
  return `${text.slice(0, headLength)}…${text.slice(text.length - (length - 1 - headLength))}`;
}
