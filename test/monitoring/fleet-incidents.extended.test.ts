/** Stages incidents that need real replicas but no Envoy, and checks every alert that fires on their scrapes. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { readSettings } from '../../src/settings/read-settings.ts';
import type { Settings } from '../../src/settings/settings.ts';
import { type Phase, parsePage, replay } from '../integration/monitoring/replay.ts';
import { startOwnRedis } from '../support/admin-replica.ts';
import { describeWithPrometheus, describeWithReleasesSince } from '../support/programs.ts';
import { formatRequest, startReplica, startReplicaPair } from '../support/replica-pair.ts';
import { startService } from '../support/service.ts';
import { play, type Stream } from './situations/stage.ts';

interface Target {
  metrics(): Promise<string>;
  send(descriptor: string): Promise<unknown>;
}

const buildLimits = (requests: number): string =>
  `domain: shop\ndescriptors: [{ key: user, rate_limit: { unit: day, requests_per_unit: ${requests} } }]`;
const LIMITS = buildLimits(1000);
const FIRED =
  'group by (alertname, severity, kind) (last_over_time(ALERTS{alertstate="firing"}[1d]))';
const ticket = (name: string): string => `alertname="${name}",severity="ticket"`;

/** Each replica gets 0.1 requests/s. */
async function record(targets: readonly Target[], minutes: number): Promise<Phase> {
  const scrape = async () => {
    const pages = targets.map(async (target, index) =>
      parsePage(await target.metrics(), `job="weir",instance="${index}"`),
    );
    // The replicas in the test's process would report its CPU time and memory.
    return new Map((await Promise.all(pages)).flat().filter(([name]) => /^(up|weir_)/.test(name)));
  };
  const before = await scrape();
  for (const target of targets) for (let n = 0; n < 6; n++) await target.send(`user=u${n}`);
  return { before, after: await scrape(), minutes };
}

async function expectAlerts(phases: readonly Phase[], ...labels: string[]): Promise<void> {
  expect(await replay(phases, [{ expr: FIRED, labels }])).toBe('');
}

async function waitForMetric(targets: readonly Target[], pattern: RegExp): Promise<void> {
  for (const { metrics } of targets) await expect.poll(metrics, { interval: 500 }).toMatch(pattern);
}

describeWithPrometheus('with promtool', () => {
  test('one replica has another Redis: a ticket', async () => {
    const { a, b } = await startReplicaPair(LIMITS);
    const { port } = await startOwnRedis();
    const stray = await startReplica(LIMITS, { redisPort: port });
    await waitForMetric([a, b], /^weir_store_replicas 2$/m);
    await expectAlerts([await record([a, b, stray], 12)], ticket('WeirCountersSplit'));
    expect((await stray.weir('status')).join('\n')).toContain(`127.0.0.1:${port}`);
  });

  test('REDIS_URL is misspelled: a ticket', async () => {
    const start = () => startReplica(LIMITS, { env: { REDIS_ULR: '127.0.0.1:1' } });
    const replicas = [await start(), await start()];
    await expectAlerts([await record(replicas, 12)], ticket('WeirCountersSplit'));
  });

  test('one replica has stale limits: a ticket', async () => {
    const { a, b } = await startReplicaPair(LIMITS);
    writeFileSync(join(a.directory, 'limits.yaml'), buildLimits(2000));
    await waitForMetric([a], /^weir_rule_limit.* 2000$/m);
    await waitForMetric([a, b], /^weir_store_replicas 2$/m);
    await expectAlerts([await record([a, b], 12)], ticket('WeirRulesDiffer'));
  });

  test('an override is about to expire for a customer above the limit: a ticket before it does', async () => {
    const replica = await startReplica(LIMITS);
    await replica.weir(...'override set shop user=ann --limit 5000 --for 9m --reason x'.split(' '));
    await replica.send('user=ann@1001');
    await waitForMetric([replica], /^weir_problem.*override_expiring/m);
    await expectAlerts(
      [await record([replica], 4)],
      `${ticket('WeirProblem')},kind="override_expiring"`,
    );
  });

  test('Redis dies at night, at 0.2 requests/s: a page within 5 minutes', async () => {
    const { a, b, redis } = await startReplicaPair(LIMITS);
    const healthy = await record([a, b], 60);
    await redis.kill();
    const expr = 'group by (alertname) (ALERTS{alertstate="firing",severity="page"})';
    const labels = ['alertname="WeirAnswersDegraded"'];
    expect(await replay([healthy, await record([a, b], 5)], [{ expr, labels }])).toBe('');
  });

  describeWithReleasesSince('0.6.0', 'beside an earlier release', (main) => {
    test('a canary opens no ticket', async () => {
      const { a, b, redis } = await startReplicaPair(LIMITS);
      const files = { 'limits.yaml': LIMITS };
      await using old = await startService({ main, files, redisPort: redis.port });
      const canary: Target = {
        metrics: () => old.get('metrics', '/metrics'),
        send: (text) =>
          fetch(`http://127.0.0.1:${old.ports.http}/json`, {
            method: 'POST',
            body: formatRequest('shop', text),
          }).then((response) => response.text()),
      };
      // The replay would repeat the slow first calls every minute.
      await record([a, b, canary], 1);
      await waitForMetric([a, b], /^weir_store_replicas [23]$/m);
      await expectAlerts([await record([a, b, canary], 20)]);
    });
  });

  const CHECKS: Stream = { send: 'user=u#', clients: 50, rate: 4, cost: 0 };
  const COSTS: Stream = { ...CHECKS, send: 'user=u#,weir_cost=reported', cost: 30 };

  test.each([
    ['without costs: a ticket', [CHECKS], ['kind="second_call_missing"']],
    [
      'whose costs stop: a ticket',
      [CHECKS, { ...COSTS, until: 2 }],
      ['kind="second_call_missing"'],
    ],
    ['with a cost for one in ten: nothing', [CHECKS, { ...COSTS, rate: 0.4 }], []],
  ])('zero-hit checks %s', async (name, traffic, kinds) => {
    const { port } = await startOwnRedis();
    const { settings } = readSettings({ REDIS_URL: `127.0.0.1:${port}` }) as { settings: Settings };
    const limits = buildLimits(10_000).replace('day', 'minute');
    const { evaluate } = await play({ name, limits, traffic, minutes: [0, 25] }, settings);
    const labels = kinds.map((kind) => `${ticket('WeirProblem')},${kind}`);
    expect(await evaluate([[25, FIRED, ...labels]])).toBe('');
  });
});
