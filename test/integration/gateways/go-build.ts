/** Builds the recorders and the gateways' programs. They use the same flags, so that they share Go's build cache. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';

/** Turning optimizations off shortens the build. */
const FLAGS = ['-trimpath', '-gcflags=all=-N -l -dwarf=false'];

/** Builds the package `source` of the module in `folder`. `variables` sets strings at link time, as `NAME=VALUE`. */
export async function buildGoProgram(
  folder: string,
  source: string,
  output: string,
  variables: readonly string[] = [],
): Promise<void> {
  const linkerFlags = ['-ldflags=-s -w', ...variables].join(' -X ');
  const args = ['build', '-C', folder, ...FLAGS, linkerFlags, '-o', output, source];
  await promisify(execFile)('go', args, { env: { ...process.env, CGO_ENABLED: '0' } });
}
