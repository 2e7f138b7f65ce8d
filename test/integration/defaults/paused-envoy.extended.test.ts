/** A timeout of a paused Envoy can pass for a hang-up. The row must show every hit that this leaves off the bill. */
import { expect, test } from 'vitest';
import { runAdminCli, startOwnRedis } from '../../support/admin-replica.ts';
import { freePort } from '../../support/free-ports.ts';
import { describeWithEnvoy } from '../../support/programs.ts';
import { pause } from '../../support/waiting.ts';
import { ensureTimeInWindow } from '../../support/window.ts';
import { startDeployment } from './deployment.ts';

const LIMITS = `domain: shop
descriptors:
  - { key: customer, rate_limit: { name: billed, unit: year, requests_per_unit: 1000000, keep_periods: 1 } }
`;
const PAUSES = 150;
const BURST = 8;
const REQUEST_INTERVAL_MS = 12;

describeWithEnvoy('usage through a paused Envoy', (envoyPath) => {
  test('served minus billed is at most the canceled hits', { timeout: 180_000 }, async () => {
    await ensureTimeInWindow(86_400, 180);
    const redis = await startOwnRedis();
    const env = { ADMIN_PORT: String(await freePort()) };
    await using deployment = await startDeployment({
      envoyPath,
      limits: LIMITS,
      redisUrl: `127.0.0.1:${redis.port}`,
      envoyTimeout: '0.1s',
      env,
    });
    const { envoy, application } = deployment;
    const requests: Promise<unknown>[] = [];
    const send = () => requests.push(envoy.get('/', { 'x-customer': 'acme' }));
    // A call that times out before Envoy has connected never reaches Weir.
    await envoy.get('/', { 'x-user': 'ann' });
    const servedBefore = application.served;
    const timer = setInterval(send, REQUEST_INTERVAL_MS);
    for (let index = 0; index < PAUSES; index++) {
      await pause(300);
      // The pause must catch Envoy after it has started a call's timer, and before it has sent the call.
      for (let request = 0; request < BURST; request++) send();
      await pause(index % 4);
      envoy.child.signal('SIGSTOP');
      await pause(50 + ((index * 37) % 250));
      envoy.child.signal('SIGCONT');
    }
    clearInterval(timer);
    await Promise.all(requests);
    // A replica writes what is pending before it stops.
    await deployment.restart(0);
    const [, ...lines] = await runAdminCli(env, 'usage shop --limit billed --json'.split(' '));
    const [row] = JSON.parse(lines.filter((line) => !line.startsWith('weir:')).join('')).usages;
    const { used, allowed, canceled = 0, unread = 0 } = row;
    const [served, timeouts] = [
      application.served - servedBefore,
      await deployment.countFailedOpen(),
    ];
    const counts = JSON.stringify({ served, timeouts, used, allowed, canceled, unread });
    console.log(counts);
    expect(timeouts, counts).toBeGreaterThan(0);
    expect(served - allowed, counts).toBeLessThanOrEqual(canceled);
  });
});
