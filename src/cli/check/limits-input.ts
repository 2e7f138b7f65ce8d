/** Reads a limits file from standard input, for the path `-`. */
import { decodeFile, type LimitsFile } from '../../config/files/read-limits-file.ts';
import { FILE_BYTES_MAX } from '../../config/size-limits.ts';
import type { CommandResult, Context } from '../command.ts';
import { CommandError, UsageError } from '../errors.ts';

export const STANDARD_INPUT = '-';

/** If one of the paths is `-`, reads standard input and passes it to `run`. Otherwise calls `run` synchronously. */
export function withLimitsInput(
  paths: readonly (string | undefined)[],
  { openInput }: Context,
  run: (input: LimitsFile | undefined) => CommandResult,
  bytesMax = FILE_BYTES_MAX,
): CommandResult {
  const uses = paths.filter((path) => path === STANDARD_INPUT).length;
  if (uses === 0) return run(undefined);
  if (uses > 1) throw new UsageError("'-' can be given only once, because it reads standard input");
  if (openInput === undefined)
    throw new UsageError(
      "'-' reads standard input, which is a terminal: pipe a file to the command",
    );
  return readInput(openInput(), bytesMax).then(run);
}

/** Returns null as soon as the stream exceeds `bytesMax`. */
export async function readAtMost(
  stream: AsyncIterable<Buffer>,
  bytesMax: number,
): Promise<Buffer | null> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of stream) {
    bytes += chunk.length;
    if (bytes > bytesMax) return null;
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}

async function readInput(stream: AsyncIterable<Buffer>, bytesMax: number): Promise<LimitsFile> {
  const content = await readAtMost(stream, bytesMax);
  if (content === null)
    throw new CommandError(`standard input exceeds the size limit of ${bytesMax} bytes`);
  // Empty input usually means that the command before the pipe failed, so it must not count as a valid file.
  if (content.length === 0)
    throw new CommandError('standard input is empty: pipe a file to the command');
  return decodeFile('<stdin>', content);
}
