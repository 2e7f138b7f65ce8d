/** Builds an image from a local program, as a stand-in for a public image. */
import { execFileSync } from 'node:child_process';
import { copyFileSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import type { Podman } from '../../scripts/image/podman.ts';

export interface Program {
  /** Its shared libraries are copied too. */
  readonly program: string;
  /** The default command. Its first element names the program in the image. */
  readonly command: readonly string[];
  /** Prepended to every command, for images that take only arguments. */
  readonly first?: string;
  /** Appended to every command. */
  readonly always?: string;
}

/** Like the official image, accepts connections from other containers. */
export const redisImage = (program: string): Program => ({
  program,
  command: ['redis-server'],
  always: '--protected-mode no',
});

export async function buildProgramImage(
  podman: Podman,
  base: string,
  name: string,
  { program, command, first = '', always = '' }: Program,
): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), 'weir-program-'));
  try {
    mkdirSync(join(folder, 'lib'));
    const listed = execFileSync('ldd', [program], { encoding: 'utf8' });
    for (const [, library = ''] of listed.matchAll(/=> (\/\S+)/g)) {
      copyFileSync(library, join(folder, 'lib', basename(library)));
    }
    copyFileSync(program, join(folder, 'program'));
    const lines = [
      `FROM ${base}`,
      'COPY lib/ /opt/lib/',
      'ENV LD_LIBRARY_PATH=/opt/lib',
      `COPY --chmod=755 program /usr/local/bin/${command[0]}`,
      `ENTRYPOINT ${JSON.stringify(['sh', '-c', `exec ${first} "$@" ${always}`, 'sh'])}`,
      `CMD ${JSON.stringify(command)}`,
    ];
    writeFileSync(join(folder, 'Containerfile'), lines.join('\n'));
    const flags = ['--isolation=chroot', '--pull=never', '--layers=false'];
    await podman.run('build', ...flags, `--tag=localhost/${name}`, folder);
  } finally {
    rmSync(folder, { recursive: true });
  }
}
