/** Reads a limits file from standard input, for the path `-`. */
import { decodeFile, type LimitsFile } from '../config/files/read-limits-file.ts';
import { FILE_BYTES_MAX } from '../config/size-limits.ts';
import type { CommandResult, Context } from './command.ts';
import { CommandError, UsageError } from './errors.ts';

export const STANDARD_INPUT = '-';

/** If one of the paths is `-`, reads standard input and passes it to `run`. Otherwise calls `run` synchronously. */
export function withLimitsInput(
  paths: readonly (string | undefined)[],
  { openInput }: Context,
  run: (input: LimitsFile | undefined) => CommandResult,
): CommandResult {
  const uses = paths.filter((path) => path === STANDARD_INPUT).length;
  if (uses === 0) return run(undefined);
  if (uses > 1) throw new UsageError("'-' can be given only once, because it reads standard input");
  if (openInput === undefined)
    throw new UsageError(
      "'-' reads standard input, which is a terminal: pipe a file to the command",
    );
  return readInput(openInput()).then(run);
}

async function readInput(stream: AsyncIterable<Buffer>): Promise<LimitsFile> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of stream) {
    bytes += chunk.length;
    if (bytes > FILE_BYTES_MAX)
      throw new CommandError(`standard input exceeds the size limit of ${FILE_BYTES_MAX} bytes`);
    chunks.push(chunk);
  }
  // Empty input usually means that the command before the pipe failed, so it must not count as a valid file.
  if (bytes === 0)
    throw new CommandError('standard input is empty: pipe a limits file to the command');
  return decodeFile('<stdin>', Buffer.concat(chunks));
}
