/** Builds Envoy Gateway's controller, in about 7 CPU minutes, and fetches its chart. */
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import {
  type ClusterPrograms,
  ensureTool,
  HOME,
  installClusterPrograms,
  readModuleVersion,
} from '../gateways/programs.ts';

const MODULE = 'github.com/envoyproxy/gateway';
const VERSION = readModuleVersion('envoy-gateway', MODULE);
export const PUBLISHED_CHART = 'oci://docker.io/envoyproxy/gateway-helm';

export interface Programs extends ClusterPrograms {
  readonly controller: string;
  /** The path of Envoy Gateway's chart. */
  readonly chart: string;
}

export async function installPrograms(): Promise<Programs> {
  const programs = await installClusterPrograms();
  const chart = await fetchChart(join(programs.bin, 'helm'));
  const controller = join(HOME, `envoy-gateway-${VERSION}/envoy-gateway`);
  await ensureTool('envoy-gateway', `${MODULE}/cmd/envoy-gateway`, controller);
  return { ...programs, chart, controller };
}

/** ENVOY_GATEWAY_CHART names a local copy, for machines that cannot reach the chart's registry. */
async function fetchChart(helm: string): Promise<string> {
  const local = process.env['ENVOY_GATEWAY_CHART'];
  if (local !== undefined) return resolve(local);
  const path = join(HOME, `gateway-helm-v${VERSION}.tgz`);
  const args = ['pull', PUBLISHED_CHART, `--version=v${VERSION}`, `--destination=${HOME}`];
  if (!existsSync(path)) await promisify(execFile)(helm, args);
  return path;
}
