/** Streams the rows of a CSV file or of standard input. */
import { createReadStream } from 'node:fs';
import { addAbortSignal, pipeline, type Readable } from 'node:stream';
import { CsvError, parse } from 'csv-parse';
import { getErrorMessage } from '../../core/error-text.ts';
import { detectFormat, type FileFormat, HEAD_BYTES } from '../../customers/csv/file-format.ts';
import { getCsvOptions } from '../../customers/csv/import-batches.ts';
import type { TableRow } from '../../customers/csv/layout.ts';
import type { Context } from '../command.ts';
import { CommandError, ConfigurationError, InterruptedError, UsageError } from '../errors.ts';

export interface TableFile {
  /** The path, or `standard input`, as shown in messages. */
  readonly name: string;
  readonly separator: string;
  /** Yields all rows, `size` at a time. Throws a CommandError if the file is unreadable or not CSV. */
  readBatches(size: number): AsyncGenerator<TableRow[]>;
  close(): void;
}

/** `-` is standard input. Throws a ConfigurationError if the file is unreadable or not a text table. */
export async function openTableFile(path: string, context: Context): Promise<TableFile> {
  const name = path === '-' ? 'standard input' : path;
  const { signal } = context.terminal;
  const input = addAbortSignal(signal, openStream(path, context));
  const chunks: AsyncIterableIterator<Buffer> = input[Symbol.asyncIterator]();
  const toCommandError = (error: unknown): CommandError =>
    signal.aborted
      ? new InterruptedError()
      : new ConfigurationError(`cannot read ${name}: ${getErrorMessage(error)}`);
  const head = await readHead(chunks).catch((error: unknown) => {
    throw toCommandError(error);
  });
  const format = detectFormat(head);
  if ('problem' in format) {
    input.destroy();
    throw new ConfigurationError(`${name} ${format.problem}`);
  }
  return {
    name,
    separator: format.separator,
    close: () => void input.destroy(),
    async *readBatches(size) {
      try {
        yield* parseBatches(decode(head, chunks, format), format, size);
      } catch (error) {
        if (!(error instanceof CsvError)) throw toCommandError(error);
        const row = Number(error['records']) + 1;
        throw new CommandError(
          `${name}, row ${row}: a quoted cell is not closed correctly: end it with a quote, and write quotes inside it twice`,
        );
      }
    },
  };
}

function openStream(path: string, { openInput }: Context): Readable {
  if (path !== '-') return createReadStream(path);
  if (openInput === undefined)
    throw new UsageError(
      "'-' reads standard input, which is a terminal: pipe a file to the command",
    );
  return openInput();
}

async function readHead(chunks: AsyncIterator<Buffer>): Promise<Buffer> {
  let head = Buffer.alloc(0);
  while (head.length < HEAD_BYTES) {
    const next = await chunks.next();
    if (next.done === true) break;
    head = Buffer.concat([head, next.value]);
  }
  return head;
}

/** Invalid bytes become U+FFFD. The import rejects that character, except in ignored columns. */
async function* decode(
  head: Buffer,
  chunks: AsyncIterable<Buffer>,
  { encoding }: FileFormat,
): AsyncGenerator<string> {
  const decoder = new TextDecoder(encoding);
  yield decoder.decode(head, { stream: true });
  for await (const chunk of chunks) yield decoder.decode(chunk, { stream: true });
  yield decoder.decode();
}

async function* parseBatches(
  texts: AsyncIterable<string>,
  { separator }: FileFormat,
  size: number,
): AsyncGenerator<TableRow[]> {
  const parser = parse(getCsvOptions(separator));
  // The callback ignores errors, because the loop below throws them.
  pipeline(texts, parser, () => {});
  let batch: TableRow[] = [];
  let row = 0;
  for await (const cells of parser as AsyncIterable<string[]>) {
    row += 1;
    if (batch.push({ row, cells }) < size) continue;
    yield batch;
    batch = [];
  }
  if (batch.length > 0) yield batch;
}
