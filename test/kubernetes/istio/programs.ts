/** Builds Istio's programs, and fetches its charts and other data files. */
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

const MODULE = 'istio.io/istio';
/** The programs report this version, because istiod chooses a proxy's features by its version. */
export const ISTIO_VERSION = '1.31.0';
const REPOSITORY = 'https://github.com/istio/istio.git';
const TAG = '1.31.0-rc.0';
const TOOLS = {
  'pilot-discovery': 'pilot/cmd/pilot-discovery',
  'pilot-agent': 'pilot/cmd/pilot-agent',
  istioctl: 'istioctl/cmd/istioctl',
};

export interface Programs extends ClusterPrograms {
  /** The directory of the TOOLS. */
  readonly tools: string;
  /** A checkout of Istio's repository. Nothing is compiled from it. */
  readonly checkout: string;
}

export async function installPrograms(): Promise<Programs> {
  const programs = await installClusterPrograms();
  const checkout = await fetchCheckout();
  const tools = join(HOME, `istio-${readModuleVersion('istio', MODULE)}`);
  const version = `${MODULE}/pkg/version.buildVersion=${ISTIO_VERSION}`;
  for (const [name, source] of Object.entries(TOOLS))
    await ensureTool('istio', `${MODULE}/${source}`, join(tools, name), [version]);
  return { ...programs, tools, checkout };
}

/** ISTIO_CHECKOUT names a local copy, for machines that cannot reach the repository. */
async function fetchCheckout(): Promise<string> {
  const local = process.env['ISTIO_CHECKOUT'];
  const path = resolve(local ?? join(HOME, `istio-checkout-${TAG}`));
  if (local === undefined && !existsSync(path))
    await promisify(execFile)('git', ['clone', '--depth=1', `--branch=${TAG}`, REPOSITORY, path]);
  if (!existsSync(join(path, 'manifests/charts')))
    throw new Error(`${path} has no manifests/charts: set ISTIO_CHECKOUT to Istio's tag ${TAG}`);
  return path;
}
