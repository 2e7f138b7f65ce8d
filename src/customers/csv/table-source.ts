/** Decodes and parses a table file in pieces, so that a million rows need little memory. */
import { TableError } from './cell-values.ts';
import { detectFormat, type FileFormat, HEAD_BYTES } from './file-format.ts';
import type { TableRow } from './layout.ts';

/** The most rows that the API accepts in one request. */
export const BATCH_ROWS = 250;
/** Without a maximum, an unclosed quote would collect the rest of the file in memory. */
const ROW_BYTES_MAX = 1_048_576;

/** `parse` from csv-parse, which has separate builds for Node and for browsers. */
type CreateParser = (options: ReturnType<typeof getCsvOptions>) => {
  on(event: 'data' | 'end' | 'error', listener: (cells: string[]) => void): unknown;
  write(text: string): unknown;
  end(): unknown;
};

export interface TableSource {
  /** The file's name, as shown in messages. */
  readonly name: string;
  readonly separator: string;
  /** Throws a TableError if the file is not CSV. */
  readonly batches: AsyncIterable<readonly TableRow[]>;
}

/** Throws a TableError if the file is not a text table. */
export async function openTable(
  name: string,
  chunks: AsyncIterableIterator<Uint8Array>,
  createParser: CreateParser,
): Promise<TableSource> {
  let head = new Uint8Array();
  while (head.length < HEAD_BYTES) {
    const next = await chunks.next();
    if (next.done === true) break;
    const joined = new Uint8Array(head.length + next.value.length);
    joined.set(head);
    joined.set(next.value, head.length);
    head = joined;
  }
  const format = detectFormat(head);
  if ('problem' in format) throw new TableError(`${name} ${format.problem}`, 'encoding');
  const { separator } = format;
  const parser = createParser(getCsvOptions(separator));
  return { name, separator, batches: parseBatches(decode(head, chunks, format), parser) };
}

function getCsvOptions(separator: string) {
  return {
    delimiter: separator,
    record_delimiter: ['\r\n', '\n', '\r'],
    max_record_size: ROW_BYTES_MAX,
    relax_column_count: true,
    relax_quotes: true,
    trim: true,
  };
}

/** Invalid bytes become U+FFFD. The import rejects that character, except in ignored columns. */
async function* decode(
  head: Uint8Array,
  chunks: AsyncIterable<Uint8Array>,
  { encoding }: FileFormat,
): AsyncGenerator<string> {
  const decoder = new TextDecoder(encoding);
  yield decoder.decode(head, { stream: true });
  for await (const chunk of chunks) yield decoder.decode(chunk, { stream: true });
  yield decoder.decode();
}

async function* parseBatches(
  texts: AsyncIterable<string>,
  parser: ReturnType<CreateParser>,
): AsyncGenerator<TableRow[]> {
  const pending: TableRow[] = [];
  let [row, lastText, hasFailed] = [0, '', false];
  parser.on('data', (cells) => pending.push({ row: ++row, cells }));
  const finished = new Promise<void>((resolve) => {
    parser.on('end', () => resolve());
    parser.on('error', () => {
      hasFailed = true;
      resolve();
    });
  });
  for await (const text of texts) {
    if (hasFailed) break;
    parser.write(text);
    lastText = text || lastText;
    // The newest row stays pending, because it may be the last one.
    while (pending.length > BATCH_ROWS) yield pending.splice(0, BATCH_ROWS);
  }
  // The browser build of csv-parse fails if it ends without any input.
  if (lastText === '') return;
  parser.end();
  await finished;
  if (hasFailed)
    throw new TableError(
      'a quoted cell is not closed correctly: end it with a quote, and write quotes inside it twice',
      'cell',
      row + 1,
    );
  const last = pending.pop();
  if (last !== undefined) pending.push({ ...last, lacksLineEnd: !/[\r\n]$/.test(lastText) });
  while (pending.length > 0) yield pending.splice(0, BATCH_ROWS);
}
