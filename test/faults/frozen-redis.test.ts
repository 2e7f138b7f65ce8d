/** Freezes the Redis process under load. Its connections stay open. */
import { expect, test } from 'vitest';
import { pause } from '../support/child.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import { expectAccountedFor, expectAllCounted, expectGuarantees } from './guarantees.ts';
import {
  countAnswersByUser,
  listAnswers,
  measureRecoveryMs,
  readCounts,
  runUnderLoad,
  startShop,
  waitForAllUsersDegraded,
  waitForDegraded,
  waitForPing,
  waitForRecovery,
  waitOnePhase,
} from './harness.ts';
import { PROFILE } from './profile.ts';

test(
  'responds in time while Redis hangs and counts each hit once',
  async () => {
    await using redis = await startRedis();
    await using service = await startShop({ redisPort: redis.port });
    let frozenMs = 0;
    let thawedMs = 0;
    const result = await runUnderLoad({ service }, async () => {
      frozenMs = performance.now();
      redis.freeze();
      await waitOnePhase();
      await waitForAllUsersDegraded(service);
      redis.thaw();
      thawedMs = await waitForPing(redis.port);
      await waitForRecovery(service);
    });
    expectGuarantees(result, {
      row: 'SIGSTOP',
      recoveryMs: measureRecoveryMs(result.report, frozenMs, thawedMs),
    });
    expect(
      Math.min(...countAnswersByUser(result.report, ({ degraded }) => degraded !== null)),
    ).toBeGreaterThan(0);
    expectAllCounted(result, await readCounts(redis.port));
    expectAccountedFor(result);
  },
  PROFILE.testMsMax,
);

/** Shorter than most scrape intervals. */
const OUTAGE_MS = 3000;

/** Returns the samples, keyed by name and labels. */
function parseSamples(page: string): Map<string, number> {
  const lines = page.split('\n').filter((line) => line !== '' && !line.startsWith('#'));
  return new Map(
    lines.map((line) => {
      const end = line.lastIndexOf(' ');
      return [line.slice(0, end), Number(line.slice(end + 1))];
    }),
  );
}

test(
  'shows an outage between two scrapes in the counter increases',
  async () => {
    await using redis = await startRedis();
    await using service = await startShop({ redisPort: redis.port });
    const before = parseSamples(await service.get('metrics', '/metrics'));
    const { report } = await runUnderLoad({ service }, async () => {
      redis.freeze();
      await pause(OUTAGE_MS);
      await waitForDegraded(service, 'breaker');
      redis.thaw();
      await waitForPing(redis.port);
      await waitForRecovery(service);
    });
    const after = parseSamples(await service.get('metrics', '/metrics'));
    // Like increase(), this ignores a series that did not exist before.
    const increase = (name: string, label = ''): number =>
      [...after]
        .filter(([sample]) => sample.startsWith(`${name}{`) && sample.includes(label))
        .reduce((sum, [sample, value]) => sum + value - (before.get(sample) ?? value), 0);
    const answers = [...listAnswers(report)];
    const degraded = answers.filter(({ degraded: reason }) => reason !== null).length;
    expect(degraded).toBeGreaterThan(0);
    const expectNear = (counted: number, expected: number): void => {
      expect(Math.abs(counted - expected) / expected).toBeLessThan(0.1);
    };
    expectNear(increase('weir_answers_total', 'degraded="true"'), degraded);
    expectNear(increase('weir_degraded_charges_total'), degraded);
    expectNear(increase('weir_answers_total'), answers.length);
    expect(increase('weir_breaker_openings_total', 'class="check"')).toBeGreaterThan(0);
  },
  PROFILE.testMsMax,
);
