/** Fetches or builds what the Envoy Gateway test runs, and caches it in `.cache/kubernetes`. */
import { execFile } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, renameSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { fromApt, fromConda, fromPath, isProgram } from '../../../scripts/program-sources.mjs';
import { CLIENT_PACKAGES } from '../../shipped/kubernetes-tools.ts';
import { installKubernetesPrograms } from '../programs.ts';

export const HOME = fileURLToPath(new URL('../../../.cache/kubernetes', import.meta.url));
/** The recorder's module pins the version, so the recordings and this test use the same one. */
const MODULE = fileURLToPath(
  new URL('../../integration/gateways/recorders/envoy-gateway', import.meta.url),
);
const [, VERSION] =
  /envoyproxy\/gateway v(\S+)/.exec(readFileSync(join(MODULE, 'go.mod'), 'utf8')) ?? [];
export const PUBLISHED_CHART = 'oci://docker.io/envoyproxy/gateway-helm';

/** These packages also contain a kubelet, which must not run because it changes the host's kernel settings. */
const CONDA_PACKAGES = {
  'linux-64/kubernetes-server-1.34.3-h6950dcc_0.conda':
    '631a0431adb3dde7c9599b4dc0f8b8b2c53d2c7bb3b1dc558f66adef0024c907',
  'linux-64/kubernetes-node-1.34.3-h6950dcc_0.conda':
    'd1f62e267993e810823d9feecd9937b0295115d285a703e345630a9df4131c16',
  ...CLIENT_PACKAGES,
};

const run = promisify(execFile);

export interface Programs {
  /** The directory of the control plane, kube-proxy, kubectl and Helm. */
  readonly bin: string;
  readonly kubelet: string;
  readonly controller: string;
  /** The path of Envoy Gateway's chart. */
  readonly chart: string;
}

export async function installPrograms(): Promise<Programs> {
  for (const program of ['curl', 'jq']) {
    try {
      fromPath(program);
    } catch {
      fromApt(program, program);
    }
  }
  const helm = await fromConda(CONDA_PACKAGES, join(HOME, 'conda'), 'helm');
  return {
    bin: dirname(helm),
    chart: await fetchChart(helm),
    kubelet: join(await installKubernetesPrograms(['node']), 'node'),
    controller: await buildController(),
  };
}

/** ENVOY_GATEWAY_CHART names a local copy, for machines that cannot reach the chart's registry. */
async function fetchChart(helm: string): Promise<string> {
  const local = process.env['ENVOY_GATEWAY_CHART'];
  if (local !== undefined) return resolve(local);
  const path = join(HOME, `gateway-helm-v${VERSION}.tgz`);
  if (!existsSync(path))
    await run(helm, ['pull', PUBLISHED_CHART, `--version=v${VERSION}`, `--destination=${HOME}`]);
  return path;
}

async function buildController(): Promise<string> {
  const path = join(HOME, `envoy-gateway-${VERSION}/envoy-gateway`);
  if (isProgram(path)) return path;
  mkdirSync(dirname(path), { recursive: true });
  // Without optimizations, the build takes about 7 CPU minutes.
  const flags = ['-trimpath', '-gcflags=all=-N -l -dwarf=false', '-ldflags=-s -w'];
  const source = 'github.com/envoyproxy/gateway/cmd/envoy-gateway';
  await run('go', ['build', '-C', MODULE, ...flags, '-o', `${path}.new`, source], {
    env: { ...process.env, CGO_ENABLED: '0' },
  });
  renameSync(`${path}.new`, path);
  return path;
}
