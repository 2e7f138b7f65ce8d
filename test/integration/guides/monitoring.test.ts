/** Follows docs/guides/monitoring.md with a real Envoy and Prometheus. test/shipped/image.test.ts runs its demo. */
import { randomUUID } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { parse } from 'yaml';
import { weirAsync } from '../../cli/run-weir.ts';
import { runAdminCli } from '../../support/admin-replica.ts';
import { parseAssignments, readCodeBlock } from '../../support/docs/code-blocks.ts';
import { runShell } from '../../support/docs/page-shell.ts';
import { freePort } from '../../support/free-ports.ts';
import { describeWithEnvoy, describeWithPrometheus } from '../../support/programs.ts';
import type { Envoy } from '../../support/servers/envoy.ts';
import { type Bootstrap, readBootstrap } from '../../support/servers/envoy-bootstrap.ts';
import {
  getConnectionConfig,
  getHttpFilters,
  type Listener,
} from '../../support/servers/envoy-listeners.ts';
import { Prometheus } from '../../support/servers/prometheus.ts';
import { startService } from '../../support/service.ts';
import { startEnvoyFixture } from '../envoy/fixture.ts';

const readBlock = (text: string): string => readCodeBlock('guides/monitoring.md', text);
const readProjectFile = (path: string): string =>
  readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8');

const LIMITS = readBlock('domain: basic');
/** No window ends during a test. */
const YEARLY_LIMITS = LIMITS.replaceAll('unit: minute', 'unit: year');
const LOG = readBlock('429 RL').trimEnd().split('\n');

function addAccessLog({ static_resources }: Bootstrap, block = readBlock('access_log:')): void {
  Object.assign(getConnectionConfig(static_resources.listeners[0] as Listener), parse(block));
}

function addPrivateAccessLog(bootstrap: Bootstrap): void {
  addAccessLog(
    bootstrap,
    readBlock('access_log:').replace('%RESP(x-rejected-by)%', '%DYNAMIC_METADATA(weir:limit)%'),
  );
  const filters = getHttpFilters(bootstrap.static_resources.listeners[0] as Listener);
  const index = filters.findIndex(({ name }) => name === 'envoy.filters.http.ratelimit');
  filters.splice(index, 0, ...parse(readBlock('header_to_metadata')).http_filters);
}

const readLog = ({ child }: Envoy): string[] => child.output.match(/^\d{3} .*(?=\n)/gm) ?? [];

/** Waits for each request's line, because Envoy's workers could otherwise log in another order. */
async function sendAndLog(envoy: Envoy, user: string, headers: Record<string, string> = {}) {
  const before = readLog(envoy).length;
  const response = await envoy.get('/', { 'x-user-id': user, ...headers });
  await expect.poll(() => readLog(envoy).length).toBe(before + 1);
  return { ...response, line: readLog(envoy).at(-1) };
}

async function expectDocumentedLog(envoy: Envoy): Promise<void> {
  for (const user of ['ann', 'ann', 'ann', 'ann', 'bob']) await sendAndLog(envoy, user);
  expect(readLog(envoy)).toEqual(LOG);
}

test('the strict Envoy check passes with and without the filter', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'weir-monitoring-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const [limits, envoy] = [join(folder, 'basic.yaml'), join(folder, 'envoy.json')];
  writeFileSync(limits, LIMITS);
  for (const adapt of [addAccessLog, addPrivateAccessLog]) {
    const bootstrap = readBootstrap('basic.yaml');
    adapt(bootstrap);
    writeFileSync(envoy, JSON.stringify(bootstrap));
    const { code, printed } = await weirAsync(['check', limits, '--envoy', envoy, '--strict']);
    expect(code, printed.join('\n')).toBe(0);
  }
});

describeWithEnvoy('the monitoring guide', (envoyPath) => {
  test('the access log names the limit that rejected a request', async () => {
    const env = { ADMIN_PORT: String(await freePort()) };
    const others = `  - { key: user, value: unnamed, rate_limit: { unit: minute, requests_per_unit: 0 } }
  - { key: user, value: hidden, rate_limit: { name: secret, unit: minute, requests_per_unit: 0, hidden: true } }\n`;
    const files = { 'basic.yaml': YEARLY_LIMITS + others };
    await using fixture = await startEnvoyFixture({ envoyPath, files, env, adapt: addAccessLog });
    const { envoy, service } = fixture;
    await expectDocumentedLog(envoy);

    await service.check('basic', { tenant: 'acme' }, 100);
    await runAdminCli(env, [
      'override',
      'set',
      'basic',
      'user=eve',
      '--limit',
      '0',
      '--reason',
      'abuse',
    ]);
    await sendAndLog(envoy, 'bob', { 'x-tenant-id': 'acme' });
    for (const user of ['unnamed', 'hidden', 'eve']) await sendAndLog(envoy, user);
    expect(readLog(envoy).slice(LOG.length)).toEqual([
      '429 RL user=bob limit=per-tenant',
      '429 RL user=unnamed limit=0/minute',
      '429 RL user=hidden limit=-',
      '429 RL user=eve limit=-',
    ]);
  });

  test('with the filter, the log names the limit and the response does not', async () => {
    const files = { 'basic.yaml': YEARLY_LIMITS.replace('  problem: true\n', '') };
    await using fixture = await startEnvoyFixture({ envoyPath, files, adapt: addPrivateAccessLog });
    await expectDocumentedLog(fixture.envoy);
    const { status, headers, body } = await sendAndLog(fixture.envoy, 'ann');
    expect(status).toBe(429);
    expect([...headers, body].join()).not.toContain('per-user');
  });

  describeWithPrometheus('with Prometheus', (prometheusPath) => {
    test('the queries and the panel show who is rejected', async () => {
      const env = parseAssignments(readBlock('METRICS_LIMITED_KEYS_MAX='));
      await using fixture = await startEnvoyFixture({
        envoyPath,
        env,
        files: { 'basic.yaml': YEARLY_LIMITS },
      });
      const { envoy, service } = fixture;
      const address = `127.0.0.1:${service.ports.debug}`;
      expect(
        await runShell(readBlock('6070/metrics').replace('localhost:6070', address)),
      ).toContain('answer="ok"');

      // This Prometheus runs the shipped jobs.
      expect(parse(readProjectFile('monitoring/prometheus/prometheus.yml'))).toMatchObject(
        parse(readBlock('scrape_configs:')),
      );
      const targets = { weir: [address], envoy: [new URL(envoy.admin).host] };
      await using prometheus = await Prometheus.start(prometheusPath, { targets, interval: '1s' });
      /** A rate needs traffic between two scrapes. Ann keeps sending, and each bystander sends once. */
      const listActive = async (query: string, label: string) => {
        for (const user of ['ann', randomUUID()]) await envoy.get('/', { 'x-user-id': user });
        const samples = await prometheus.query(query);
        return samples
          .flatMap(({ labels, value }) => (value > 0 ? (labels[label] ?? []) : []))
          .toSorted();
      };
      const [answers = '', keys = ''] =
        readProjectFile('docs/guides/monitoring.md').match(/(?<=```promql\n).*/g) ?? [];
      await expect.poll(() => listActive(keys, 'key')).toEqual(['user=ann']);
      await expect.poll(() => listActive(answers, 'answer')).toEqual(['ok', 'over_limit']);

      const { panels } = JSON.parse(
        readProjectFile('monitoring/grafana/dashboards/weir-limits.json'),
      );
      const panel = panels.find(({ title }: { title: string }) => title === 'Most rejected keys');
      expect(await listActive(panel.targets[0].expr.replace('$job', 'weir'), 'key')).toEqual([
        'user=ann',
      ]);
    });
  });
});

describeWithPrometheus('the alert for one customer', (prometheusPath) => {
  test("fires on that customer's first rejection, and not for noisier clients", async () => {
    const limits = `domain: shop
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: 0 } }
  - { key: user, value: acme, rate_limit: { name: partner, unit: year, requests_per_unit: 1 } }
`;
    await using service = await startService({ files: { 'shop.yaml': limits } });
    const targets = { weir: [`127.0.0.1:${service.ports.debug}`], envoy: [] };
    await using prometheus = await Prometheus.start(prometheusPath, { targets, interval: '1s' });
    const alert = readBlock('user_acme');
    expect(await service.check('shop', { user: 'acme' })).toBe(200);
    await expect
      .poll(async () => {
        for (let index = 0; index < 12; index++)
          await service.check('shop', { user: `noisy-${index}` });
        return prometheus.query(alert.replace('user_acme', 'user'));
      })
      .toHaveLength(1);
    expect(await prometheus.query(alert)).toEqual([]);
    expect(await service.check('shop', { user: 'acme' })).toBe(429);
    await expect.poll(() => prometheus.query(alert)).toHaveLength(1);
  });
});
