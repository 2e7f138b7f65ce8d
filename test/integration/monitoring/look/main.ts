/**
 * `npm run dashboards:look` renders the dashboards during a mass lockout, then the overview during a Redis outage as
 * `trouble.png`. Images go to the given directory or .cache/dashboards.
 */
import { mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { pause } from '../../../support/child.ts';
import { type Part, readParts } from '../../../support/parts.ts';
import { startMonitoringFixture } from '../fixture.ts';
import type { GrafanaDashboard } from './perses.ts';
import { buildViewer, draw } from './viewer.ts';

const ROOT = fileURLToPath(new URL('../../../..', import.meta.url));
const BOARDS = join(ROOT, 'monitoring/grafana/dashboards');
const MINUTE_MS = 60_000;

function requirePath(part: Part): string {
  if (part.kind === 'absent') throw new Error(part.reason);
  return part.path;
}

const folder = resolve(process.argv[2] ?? join(ROOT, '.cache/dashboards'));
mkdirSync(folder, { recursive: true });
const boards = readdirSync(BOARDS).map(
  (file) => JSON.parse(readFileSync(join(BOARDS, file), 'utf8')) as GrafanaDashboard,
);
const files = new Map(boards.map((board) => [board, join(folder, `${board.uid}.png`)]));

buildViewer();
const { envoy, prometheus } = readParts();
await using fixture = await startMonitoringFixture({
  envoy: requirePath(envoy),
  prometheus: requirePath(prometheus),
  interval: '2s',
});
console.error('weir: sending traffic for about 12 minutes');
const prometheusUrl = fixture.prometheus.url;
// The load is continuous, because a gap would look like an outage.
const rendered = new AbortController();
const load = (async () => {
  while (!rendered.signal.aborted) await fixture.sendTraffic(MINUTE_MS / 6);
})();
await pause(MINUTE_MS);
await fixture.startMassLockout();
// Long enough for the page to fire.
await pause(6.5 * MINUTE_MS);
await draw({ files, prometheusUrl, duration: '10m' });
fixture.redis.freeze();
await pause(0.7 * MINUTE_MS);
const outageFiles = new Map(
  [...files.keys()]
    .filter(({ uid }) => uid === 'weir-overview')
    .map((board) => [board, join(folder, 'trouble.png')]),
);
await draw({ files: outageFiles, prometheusUrl, duration: '10m' });
fixture.redis.thaw();
rendered.abort();
await load;
for (const file of [...files.values(), ...outageFiles.values()]) console.log(file);
