/** Finds this machine's npm and registry settings, so that a container or another environment can reuse them. */
import { execFile } from 'node:child_process';
import { realpathSync } from 'node:fs';
import { dirname } from 'node:path';
import { promisify } from 'node:util';
import { buildNpmCommand } from '../npm-command.mjs';
import { fromPath } from '../program-sources.mjs';

/** Returns the folder of the npm package, which contains `bin/npm-cli.js` and `bin/npx-cli.js`. */
export function findNpmFolder(): string {
  const script = process.env['npm_execpath'] ?? realpathSync(fromPath('npm'));
  return dirname(dirname(script));
}

/** Returns null if no CA file is configured. */
export function findRegistryCaFile(env: NodeJS.ProcessEnv = process.env): string | null {
  const npmCaFile = env['NPM_CONFIG_CAFILE'] ?? env['npm_config_cafile'];
  return npmCaFile ?? env['NODE_EXTRA_CA_CERTS'] ?? env['SSL_CERT_FILE'] ?? null;
}

export async function getRegistryUrl(): Promise<string> {
  const [command, args] = buildNpmCommand(['config', 'get', 'registry']);
  const { stdout } = await promisify(execFile)(command, args);
  return stdout.trim();
}
