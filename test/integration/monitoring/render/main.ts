/**
 * `npm run dashboards:render` renders the dashboards after an edit has cut a shared limit from 100/second to 100/hour,
 * then the overview during a Redis outage as `trouble.png`. Images go to the given directory or .cache/dashboards.
 * The pictures show real latencies, so they need an idle machine.
 */
import { mkdirSync, readdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { pause, until } from '../../../support/child.ts';
import { type ProgramLocation, readPrograms } from '../../../support/programs.ts';
import { startMonitoringFixture } from '../fixture.ts';
import type { GrafanaDashboard } from './perses.ts';
import { buildViewer, draw } from './viewer.ts';

const ROOT = fileURLToPath(new URL('../../../..', import.meta.url));
const BOARDS = join(ROOT, 'monitoring/grafana/dashboards');
const MINUTE_MS = 60_000;
const PAGE = 'ALERTS{alertname="WeirRejectsManyClients",alertstate="firing"}';

function requirePath(location: ProgramLocation): string {
  if (location.kind === 'absent') throw new Error(location.reason);
  return location.path;
}

const folder = resolve(process.argv[2] ?? join(ROOT, '.cache/dashboards'));
mkdirSync(folder, { recursive: true });
const boards = readdirSync(BOARDS).map(
  (file) => JSON.parse(readFileSync(join(BOARDS, file), 'utf8')) as GrafanaDashboard,
);
const overview = boards.find(({ uid }) => uid === 'weir-overview') as GrafanaDashboard;
// The README shows the overview's first row.
const secondRow = overview.panels.findIndex(({ type }, index) => index > 0 && type === 'row');
const top = { ...overview, uid: 'top', panels: overview.panels.slice(0, secondRow) };
// The overview comes first, while the edit is still within the time range.
const files = new Map(
  [overview, ...boards].map((board) => [board, join(folder, `${board.uid}.png`)]),
);
files.set(top, join(folder, 'overview-problems.png'));
const outageFiles = new Map([[overview, join(folder, 'trouble.png')]]);

await buildViewer();
const { envoy, prometheus } = readPrograms();
await using fixture = await startMonitoringFixture({
  envoy: requirePath(envoy),
  prometheus: requirePath(prometheus),
  interval: '5s',
});
console.error('weir: sending traffic for about 9 minutes');
const view = { prometheusUrl: fixture.prometheus.url, duration: '6m' };
// The load is continuous, because a gap would look like an outage.
const rendered = new AbortController();
const load = (async () => {
  while (!rendered.signal.aborted) await fixture.sendTraffic(MINUTE_MS / 6);
})();
try {
  await pause(0.5 * MINUTE_MS);
  // This harmless edit also ends the bursts of rejections that would hide the incident in the charts.
  fixture.edit('shop.yaml', 'requests_per_unit: 2000', 'requests_per_unit: 5000');
  await pause(4 * MINUTE_MS);
  fixture.edit('basic.yaml', 'second, requests_per_unit: 100', 'hour, requests_per_unit: 100');
  await until(
    () => fixture.prometheus.query(PAGE),
    (alerts) => alerts.length > 0,
    10 * MINUTE_MS,
    1000,
  );
  await draw({ files, ...view });
  fixture.redis.freeze();
  await pause(0.7 * MINUTE_MS);
  await draw({ files: outageFiles, ...view });
} finally {
  fixture.redis.thaw();
  rendered.abort();
  await load;
}
for (const file of [...files.values(), ...outageFiles.values()]) console.log(file);
