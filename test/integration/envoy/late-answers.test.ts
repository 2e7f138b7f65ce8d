/** Checks that Envoy keeps calling a single replica after timeouts or errors. */
import { expect, test } from 'vitest';
import { freePort } from '../../support/free-ports.ts';
import { describeWithEnvoy } from '../../support/programs.ts';
import type { Envoy } from '../../support/servers/envoy.ts';
import { setCallTimeout } from '../../support/servers/envoy-bootstrap.ts';
import type { Service } from '../../support/service.ts';
import { expectUnlessStalled } from '../../support/timing.ts';
import { startEnvoyFixture, YEARLY_LIMITS } from './fixture.ts';

const EJECTIONS = 'cluster.weir.outlier_detection.ejections_enforced_total';
const ALLOWED = 'cluster.application.ratelimit.failure_mode_allowed';
const KEEPALIVE_TIMEOUTS = 'cluster.weir.http2.keepalive_timeout';
/** The timeout of Envoy's health check. Those of a PING and a call are longer. */
const TIMEOUT_MS_MIN = 500;
const ANN = { 'x-user-id': 'ann' };

/** Sends requests while Weir is frozen, and resumes it after they time out. */
async function sendWhileFrozen(
  envoy: Envoy,
  service: Service,
  count: number,
  how: string,
): Promise<void> {
  service.child.signal('SIGSTOP');
  const bob = { 'x-user-id': 'bob' };
  const sendConcurrently = () =>
    Array.from({ length: count }, async () => (await envoy.get('/', bob)).status);
  const statuses =
    how === 'concurrently'
      ? await Promise.all(sendConcurrently())
      : await envoy.statuses(count, '/', bob);
  service.child.signal('SIGCONT');
  // Weir must answer a pending keepalive PING first, or Envoy may close the connection during the next call.
  await service.get('http', '/healthcheck');
  expect(statuses).toEqual(statuses.map(() => 200));
}

describeWithEnvoy('late responses behind Envoy', (envoyPath) => {
  test.each([
    { calls: 1, how: 'concurrently', ejections: 0 },
    { calls: 20, how: 'concurrently', ejections: 1 },
    { calls: 7, how: 'in sequence', ejections: 0 },
  ])(
    'counts the next request after $calls calls time out $how',
    async ({ calls, how, ejections }) => {
      await using fixture = await startEnvoyFixture({
        envoyPath,
        files: YEARLY_LIMITS,
        keepsTimeouts: true,
        adapt: (bootstrap) => setCallTimeout(bootstrap, '3s'),
      });
      const { envoy, service } = fixture;

      await sendWhileFrozen(envoy, service, calls, how);
      const timeoutsBefore = await envoy.stat(KEEPALIVE_TIMEOUTS);
      const startMs = performance.now();
      expect(await envoy.stat(ALLOWED)).toBe(calls);
      expect(await envoy.statuses(4, '/', ANN)).toEqual([200, 200, 200, 429]);
      // On a busy machine, Envoy's keepalive timeout can still close the connection during a call that Weir counts.
      const failedCalls = await envoy.stat(ALLOWED);
      const wasStalled =
        performance.now() - startMs >= TIMEOUT_MS_MIN ||
        (await envoy.stat(KEEPALIVE_TIMEOUTS)) > timeoutsBefore;
      expectUnlessStalled(wasStalled, () => expect(failedCalls).toBe(calls));
      expect(await envoy.stat(EJECTIONS)).toBe(ejections);
    },
  );

  test('does not eject a replica that returns errors', async () => {
    const withoutRedis = { redisPort: await freePort(), env: { STORE_FAILURE_MODE: 'error' } };
    await using fixture = await startEnvoyFixture({
      envoyPath,
      files: YEARLY_LIMITS,
      ...withoutRedis,
    });
    const { envoy } = fixture;

    await envoy.statuses(10, '/', ANN);
    expect(await envoy.stat(ALLOWED)).toBe(10);
    expect(await envoy.stat(EJECTIONS)).toBe(0);
  });
});
