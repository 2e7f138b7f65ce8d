/**
 * Overloads one process. Low-rate clients must get responses, and clients over their limit must be rejected.
 * A cheaper test is test/protocol/simulation/overload.system.test.ts.
 */
import { expect, test } from 'vitest';
import { until } from '../support/child.ts';
import { FLOOD_LIMITS, runFlood } from '../support/clients/flood.ts';
import { describeWithFlood } from '../support/programs.ts';
import { startRedis } from '../support/redis/redis-server.ts';
import { type Service, startService } from '../support/service.ts';
import { expectTiming } from '../support/timing.ts';

/** Calls per second, several times what one process can decide on any machine. */
const SATURATING_RATE = 1_500_000;
/** Shedding costs CPU time too, so a much larger multiple of the capacity would leave none for decisions. */
const FLOOD_FACTOR = 3;
const POLITE = 'polite,200,32,1,polite,1';
const FLOOD_S = 3;

/** Returns the calls per second that a service without overload control decides, whether in time or not. */
async function measureCapacity(program: string, service: Service): Promise<number> {
  const runRound = async (): Promise<number> => {
    const before = await service.metricSum('weir_answers_total');
    const startMs = performance.now();
    await runFlood(
      { program, port: service.ports.grpc },
      1,
      `free,${SATURATING_RATE},0,4,free,1000`,
    );
    const answers = (await service.metricSum('weir_answers_total')) - before;
    return (1000 * answers) / (performance.now() - startMs);
  };
  // V8 is still compiling during the first round.
  return Math.max(await runRound(), await runRound());
}

describeWithFlood('a flood', (program) => {
  // With the memory store, low-rate clients are served anyway, so the flooding class is measured.
  test.each([
    ['memory', 'free'],
    ['Redis', 'polite'],
  ])(
    'serves far more calls with overload control than without (%s)',
    async (store, measuredClass) => {
      await using redis = store === 'Redis' ? await startRedis() : null;
      const answered: number[] = [];
      let capacity: number | undefined;
      for (const control of ['false', 'true']) {
        await using service = await startService({
          files: { 'flood.yaml': FLOOD_LIMITS },
          redisPort: redis?.port,
          env: { REDIS_TIMEOUT: '10ms', GRPC_OVERLOAD_CONTROL: control },
        });
        capacity ??= await measureCapacity(program, service);
        const free = `free,${FLOOD_FACTOR * capacity},0,32,free,1000`;
        const reports = await runFlood(
          { program, port: service.ports.grpc },
          FLOOD_S,
          free,
          POLITE,
        );
        const { ok = 0, over = 0 } = reports[measuredClass] ?? {};
        answered.push(ok + over);
        const shed = await service.metric('weir_calls_shed_total{how="no_turn"}');
        expect(shed > 0).toBe(control === 'true');
        if (shed > 0)
          await until(() => service.metricSum('weir_problem', 'kind="overloaded"'), Boolean);
        await service.waitForMetric('weir_overloaded', 0);
      }
      const [without = Infinity, withControl = 0] = answered;
      // The generator reports only the responses that arrive within the deadline.
      expectTiming(() => expect(withControl).toBeGreaterThan(2 * without));
    },
  );

  test('rejects an over-limit client from memory and counts each call', async () => {
    const start = (control: string): Promise<Service> =>
      startService({
        files: { 'flood.yaml': FLOOD_LIMITS },
        env: { GRPC_OVERLOAD_CONTROL: control },
      });
    await using uncontrolled = await start('false');
    const over = `over,${FLOOD_FACTOR * (await measureCapacity(program, uncontrolled))},0,32,over,1`;
    await using service = await start('true');
    const reports = await runFlood({ program, port: service.ports.grpc }, FLOOD_S, over);
    const labels = 'domain="flood",key1="over"';
    const hits = await service.metric(`ratelimit_service_rate_limit_total_hits{${labels}}`);
    expect(hits).toBeGreaterThanOrEqual(reports['over']?.over ?? Infinity);
    expect(await service.metric(`ratelimit_service_rate_limit_within_limit{${labels}}`)).toBe(1);
    expect(await service.metric('weir_calls_shed_total{how="repeated"}')).toBeGreaterThan(0);
  });
});
