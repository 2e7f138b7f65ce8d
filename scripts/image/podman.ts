/**
 * Runs Podman for the image tests. Podman is installed if necessary, stores its data in `.cache`, and runs as root
 * without systemd on cgroup v1 or v2.
 */
import { execFile } from 'node:child_process';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { fromApt, fromPath } from '../program-sources.mjs';

const DATA_DIRECTORY = fileURLToPath(new URL('../../.cache/containers', import.meta.url));
/**
 * Podman's default ulimits fail on machines where root cannot raise its limits. The subnets are in a range that is
 * reserved for tests. Networks are defined in DATA_DIRECTORY, so deleting that directory also removes them.
 */
const CONTAINERS_CONF_TEXT = `[containers]
default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]
[network]
network_backend = "netavark"
network_config_dir = "${join(DATA_DIRECTORY, 'networks')}"
default_subnet = "198.18.0.0/24"
default_subnet_pools = [{ base = "198.19.0.0/16", size = 24 }]
`;
/** The DNS server for container names. Its Debian package also installs netavark, Podman's network backend. */
const DNS_SERVER_PATH = '/usr/lib/podman/aardvark-dns';
/** A build downloads packages, possibly over a slow connection. */
const COMMAND_MS_MAX = 10 * 60_000;

export interface CommandResult {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

export class Podman {
  readonly #program: string;
  readonly #globalFlags: readonly string[];
  readonly #env: { readonly CONTAINERS_CONF: string; readonly TMPDIR: string };

  /** Throws if Podman is not available and cannot be installed. */
  constructor() {
    if (process.getuid?.() !== 0) throw new Error('the image tests must run as root');
    const runc = findOrInstall('runc');
    this.#program = findOrInstall('podman');
    findOrInstall('iptables');
    if (!existsSync(DNS_SERVER_PATH)) fromApt(basename(DNS_SERVER_PATH), 'podman');
    mkdirSync(DATA_DIRECTORY, { recursive: true });
    this.#env = {
      CONTAINERS_CONF: join(DATA_DIRECTORY, 'containers.conf'),
      TMPDIR: DATA_DIRECTORY,
    };
    writeFileSync(this.#env.CONTAINERS_CONF, CONTAINERS_CONF_TEXT);
    this.#globalFlags = [
      `--root=${join(DATA_DIRECTORY, 'graph')}`,
      `--runroot=${join(DATA_DIRECTORY, 'run')}`,
      `--tmpdir=${join(DATA_DIRECTORY, 'tmp')}`,
      `--runtime=${runc}`,
      '--cgroup-manager=cgroupfs',
      '--events-backend=file',
    ];
  }

  /** Writes an executable wrapper that calls Podman with these settings. */
  writeScript(path: string): void {
    const env = Object.entries(this.#env).map(([name, value]) => `${name}=${value}`);
    const args = ['env', ...env, this.#program, ...this.#globalFlags].map((word) => `'${word}'`);
    writeFileSync(path, `#!/bin/sh\nexec ${args.join(' ')} "$@"\n`, { mode: 0o755 });
  }

  /** Runs a Podman command and resolves even if it fails. */
  try(...args: readonly string[]): Promise<CommandResult> {
    const options = { timeout: COMMAND_MS_MAX, env: { ...process.env, ...this.#env } };
    return new Promise((resolve) => {
      execFile(this.#program, [...this.#globalFlags, ...args], options, (error, stdout, stderr) => {
        const code = typeof error?.code === 'number' ? error.code : null;
        const errorOutput =
          code === null && error !== null ? `${error.message}\n${stderr}` : stderr;
        resolve({ code: error === null ? 0 : code, stdout: stdout.trimEnd(), stderr: errorOutput });
      });
    });
  }

  /** Returns the command's stdout. Throws with the end of its output if it fails. */
  async run(...args: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await this.try(...args);
    if (code === 0) return stdout;
    const outputTail = `${stdout}\n${stderr}`.trim().split('\n').slice(-15).join('\n');
    throw new Error(`podman ${args[0]} exited with code ${code}:\n${outputTail}`);
  }
}

function findOrInstall(program: string): string {
  try {
    return fromPath(program);
  } catch {
    return fromApt(program, program);
  }
}
