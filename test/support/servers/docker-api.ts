/**
 * Provides Podman's Docker-compatible API to programs that need Docker. The program and its containers run in separate
 * namespaces (see isolation.ts), so they use no host ports and leave no processes behind.
 */
import { type ExecFileException, execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import type { Podman } from '../../../scripts/image/podman.ts';
import { ISOLATION_PREFIX } from '../isolation.ts';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
const PROGRAM_MS_MAX = 3 * 60_000;

/**
 * A killed run leaves its containers in storage. Removal runs twice, because a container whose network is shared can be
 * removed only after its dependents.
 */
const SCRIPT = `
remove() { "$PODMAN" rm --all --force --time=0 >/dev/null; }
clean() {
  remove || remove
  "$PODMAN" network prune --force >/dev/null
}
clean
"$PODMAN" system service --time=0 "$DOCKER_HOST" >&2 &
until [ -S /run/docker.sock ]; do sleep 0.1; done
code=0
"$@" || code=$?
clean
exit $code`;

/** Runs a command with DOCKER_HOST set, and returns its stdout. Rejects if the command fails. */
export async function runWithDocker(podman: Podman, command: readonly string[]): Promise<string> {
  const folder = mkdtempSync(join(tmpdir(), 'weir-docker-'));
  const script = join(folder, 'podman');
  podman.writeScript(script);
  const env = {
    ...process.env,
    PODMAN: script,
    DOCKER_HOST: 'unix:///run/docker.sock',
    // The Testcontainers cleanup image is not available, and mapped ports are on this namespace's loopback.
    TESTCONTAINERS_RYUK_DISABLED: 'true',
    TESTCONTAINERS_HOST_OVERRIDE: '127.0.0.1',
  };
  const [program, ...args] = [...ISOLATION_PREFIX, 'sh', '-c', SCRIPT, 'sh', ...command];
  const options = { cwd: ROOT, env, timeout: PROGRAM_MS_MAX, killSignal: 'SIGKILL' } as const;
  try {
    return (await promisify(execFile)(program, args, options)).stdout.trim();
  } catch (error) {
    // Node's own message quotes the scripts, and does not mention a timeout.
    const { killed, code, stdout, stderr } = error as ExecFileException;
    const outcome = killed ? `timed out after ${PROGRAM_MS_MAX} ms` : `exited with code ${code}`;
    throw new Error(`${command[0]} ${outcome}:\n${stdout}${stderr}`, { cause: error });
  } finally {
    rmSync(folder, { recursive: true });
  }
}
