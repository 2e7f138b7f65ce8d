/** Opens a CSV file or standard input as a table. */
import { createReadStream } from 'node:fs';
import { addAbortSignal, type Readable } from 'node:stream';
import { parse } from 'csv-parse';
import { getErrorMessage } from '../../core/error-text.ts';
import { TableError } from '../../customers/csv/cell-values.ts';
import { openTable, type TableSource } from '../../customers/csv/table-source.ts';
import type { Context } from '../command.ts';
import { ConfigurationError, InterruptedError, UsageError } from '../errors.ts';

export interface TableFile extends TableSource {
  close(): void;
}

/** `-` is standard input. Throws a ConfigurationError if the file is unreadable or not a text table. */
export async function openTableFile(path: string, context: Context): Promise<TableFile> {
  const name = path === '-' ? 'standard input' : path;
  const { signal } = context.terminal;
  const input = addAbortSignal(signal, openStream(path, context));
  async function* readChunks(): AsyncGenerator<Buffer> {
    try {
      yield* input;
    } catch (error) {
      if (signal.aborted) throw new InterruptedError();
      throw new ConfigurationError(`cannot read ${name}: ${getErrorMessage(error)}`);
    }
  }
  try {
    return { ...(await openTable(name, readChunks(), parse)), close: () => void input.destroy() };
  } catch (error) {
    input.destroy();
    throw error instanceof TableError ? new ConfigurationError(error.message) : error;
  }
}

function openStream(path: string, { openInput }: Context): Readable {
  if (path !== '-') return createReadStream(path);
  if (openInput === undefined)
    throw new UsageError(
      "'-' reads standard input, which is a terminal: pipe a file to the command",
    );
  return openInput();
}
