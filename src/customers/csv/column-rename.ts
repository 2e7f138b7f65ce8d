/** Parses the column renames of an import: `--column` in the CLI, and "Rename columns" in the console. */

export type ColumnRename = readonly [title: string, newTitle: string];

/** Parses `TITLE=NEW`, where TITLE may itself contain `=`. For any other text, throws the error from `createError`. */
export function parseRename(text: string, createError: (text: string) => Error): ColumnRename {
  const separator = text.lastIndexOf('=');
  if (separator < 1) throw createError(text);
  return [text.slice(0, separator), text.slice(separator + 1)];
}
