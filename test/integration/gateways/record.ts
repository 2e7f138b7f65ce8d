/**
 * `npm run record:gateways [-- GATEWAY]`: runs the real control planes on the inputs of scenarios.ts, and rewrites the
 * recordings. It needs Go, and the first build takes about 15 minutes. If a recorder cannot be built or fails, its
 * recordings are kept.
 */
import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { stringify } from 'yaml';
import { getErrorMessage } from '../../../src/core/error-text.ts';
import { buildGoProgram } from './go-build.ts';
import {
  computeDigest,
  type Gateway,
  getRecordingUrl,
  type Resource,
  SCENARIOS,
  type Scenario,
} from './scenarios.ts';

const CACHE = fileURLToPath(new URL('../../../.cache/gateway-recorders', import.meta.url));
const GATEWAYS: readonly Gateway[] = ['envoy-gateway', 'istio'];
const OUTPUT_BYTES_MAX = 64 * 1024 * 1024;

/** The recorders get no other variables, so they cannot find a kubeconfig. */
const RECORDER_ENV = {
  // Prevents Istio from probing for a cloud provider's metadata server.
  CLOUD_PLATFORM: 'none',
  // These filters exist only in Istio's build of Envoy.
  PILOT_ENABLE_METADATA_EXCHANGE: 'false',
  PILOT_ENABLE_ALPN_FILTER: 'false',
  // The stricter setting: a gateway gets only the clusters that something refers to.
  PILOT_FILTER_GATEWAY_CLUSTER_CONFIG: 'true',
};

/** These fields are long or change with every run, and do not affect rate limiting. */
const OMITTED_FIELDS = new Set(['tracing', 'lastTransitionTime', 'filter_metadata']);

/** Only the guides' access log is kept, because the default one is long. */
const isOmitted = (key: string, value: unknown): boolean =>
  key === 'access_log' ? !JSON.stringify(value).includes('x-rejected-by') : OMITTED_FIELDS.has(key);

function record(name: string, scenario: Scenario): void {
  const paths = scenario.files.map((documents, index) => {
    const path = join(CACHE, `${name}-${index}.yaml`);
    const texts = documents.map((document) =>
      stringify(document, { aliasDuplicateObjects: false }),
    );
    writeFileSync(path, texts.join('---\n'));
    return path;
  });
  const options = { env: RECORDER_ENV, encoding: 'utf8', maxBuffer: OUTPUT_BYTES_MAX } as const;
  const output = JSON.parse(
    execFileSync(join(CACHE, scenario.gateway), paths, { ...options, stdio: 'pipe' }),
    (key, value) => (isOmitted(key, value) ? undefined : value),
  );
  // Go's maps have no order, so sorting keeps the diff of a new recording small.
  for (const list of Object.values(output).filter(Array.isArray))
    list.sort((a: Resource, b: Resource) => a.name.localeCompare(b.name));
  const recording = { inputDigest: computeDigest(scenario), ...output };
  writeFileSync(getRecordingUrl(name), `${JSON.stringify(recording, null, 1)}\n`);
  console.log(`recorded ${name}`);
}

async function recordGateway(gateway: Gateway): Promise<void> {
  const sources = fileURLToPath(new URL(`./recorders/${gateway}`, import.meta.url));
  await buildGoProgram(sources, '.', join(CACHE, gateway));
  for (const [name, build] of Object.entries(SCENARIOS)) {
    const scenario = build();
    if (scenario.gateway === gateway) record(name, scenario);
  }
}

const [requested] = process.argv.slice(2);
const selected = GATEWAYS.filter((gateway) => requested === undefined || gateway === requested);
if (selected.length === 0) {
  console.error(`unknown gateway '${requested}': use ${GATEWAYS.join(' or ')}`);
  process.exitCode = 2;
}
mkdirSync(CACHE, { recursive: true });
for (const gateway of selected) {
  try {
    await recordGateway(gateway);
  } catch (error) {
    console.error(`cannot record ${gateway}: ${getErrorMessage(error)}`);
    console.error(
      'Its remaining recordings are kept, and do not cover your changes to its manifests or guide.',
    );
    process.exitCode = 1;
  }
}
