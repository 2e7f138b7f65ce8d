/** Runs the examples of docs/guides/high-availability.md behind envoy/basic.yaml, and causes the outages that they are for. */
import { expect, test } from 'vitest';
import { parse } from 'yaml';
import { readCodeBlock } from '../../support/docs/code-blocks.ts';
import { runShell } from '../../support/docs/page-shell.ts';
import { describeWithEnvoy } from '../../support/programs.ts';
import { connectRedis } from '../../support/redis/redis-access.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { type Bootstrap, listHttpFilters } from '../../support/servers/envoy-bootstrap.ts';
import { Upstream } from '../../support/servers/upstream.ts';
import { startService } from '../../support/service.ts';
import { ensureTimeInWindow } from '../../support/window.ts';
import { startEnvoy, startEnvoyFixture } from '../envoy/fixture.ts';

const PAGE = 'guides/high-availability.md';
const ANN = { 'x-user-id': 'ann' };
const ACME = { 'x-tenant-id': 'acme' };

/** Adds the page's block that contains `text` to the rate limit filter. */
const pasteIntoFilter = (text: string) => (bootstrap: Bootstrap) => {
  const filters = bootstrap.static_resources.listeners.flatMap(listHttpFilters);
  const filter = filters.find(({ name }) => name === 'envoy.filters.http.ratelimit');
  Object.assign(filter?.typed_config ?? {}, parse(readCodeBlock(PAGE, text)));
};

describeWithEnvoy('the high availability guide', (envoyPath) => {
  test('clients get the documented responses while Redis or Weir is down', async () => {
    await ensureTimeInWindow(86_400, 60);
    await using redis = await startRedis();
    await using application = await Upstream.start();
    const files = { 'basic.yaml': readCodeBlock(PAGE, 'on_store_failure') };
    await using service = await startService({ files, redisPort: redis.port });
    const startWith = (text: string) =>
      startEnvoy([service], { application }, { envoyPath, adapt: pasteIntoFilter(text) });
    await using closed = await startWith('failure_mode_deny:');
    await using timed = await startWith('timeout:');
    expect(await closed.statuses(1, '/', ACME)).toEqual([200]);

    await redis.kill();
    expect(await closed.statuses(1, '/', ACME)).toEqual([429]);
    expect(await closed.statuses(101, '/', ANN)).toEqual([...Array(100).fill(200), 429]);

    const [command = '', ...output] = readCodeBlock(PAGE, '$ curl').slice(2).split('\n');
    const readTimeouts = () => runShell(command.replace('localhost:9901', timed.admin));
    expect(await readTimeouts()).toBe(output.join('\n'));
    service.child.signal('SIGSTOP');
    try {
      expect(await timed.statuses(1, '/', ANN)).toEqual([200]);
      await expect.poll(readTimeouts).toBe(output.join('\n').replace(': 0', ': 1'));
    } finally {
      await service.stop('SIGKILL');
    }
    expect(await closed.statuses(1, '/', { 'x-user-id': 'bob' })).toEqual([500]);
  });

  test('pausing Redis opens only the breaker in use, which then closes by itself', async () => {
    await using redis = await startRedis();
    await using fixture = await startEnvoyFixture({
      envoyPath,
      redisPort: redis.port,
      env: { REDIS_TIMEOUT: 'auto' },
      keepsTimeouts: true,
    });
    const { envoy, service } = fixture;
    const [pause = '', _sleep, curl = ''] = readCodeBlock(PAGE, 'CLIENT PAUSE').split('\n');
    const readUnderTraffic = async () => {
      await envoy.get('/', ANN);
      return runShell(curl.replace('localhost:6070', `127.0.0.1:${service.ports.debug}`));
    };
    // The tests fetch a Redis server, but not redis-cli.
    const [_program, command = '', ...args] = pause.split(' ');
    await connectRedis(redis.port).call(command, args);
    await expect.poll(readUnderTraffic).toMatch(/class="check"\} 0.*class="refund"\} 1/s);
    await expect.poll(readUnderTraffic).toContain('class="check"} 1');
  });
});
