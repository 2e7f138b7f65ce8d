import { expect, test } from 'vitest';
import { runAdminCli } from '../../support/admin-replica.ts';
import { until } from '../../support/child.ts';
import { freePort } from '../../support/free-ports.ts';
import { describeWithReleased, PREVIOUS_RELEASE } from '../../support/programs.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { formatRequest, startReplica } from '../../support/replica-pair.ts';
import { startService } from '../../support/service.ts';

const LIMITS = `domain: shop
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: 0 } }
  - { key: remote_address, rate_limit: { unit: year, requests_per_unit: 100 } }
`;

describeWithReleased(PREVIOUS_RELEASE, 'recent rejections', (main) => {
  test('cover all workers and both releases', async () => {
    await using redis = await startRedis();
    const options = { files: { 'shop.yaml': LIMITS }, redisPort: redis.port };
    const env = { ADMIN_PORT: String(await freePort()) };
    await using old = await startService({ ...options, main, env });
    await using workers = await startService({ ...options, env: { WORKERS: '2' } });
    const replica = await startReplica(LIMITS, { redisPort: redis.port });
    // The supervisor picks a random worker for each request.
    const request = {
      method: 'POST',
      body: formatRequest('shop', 'user=ann + remote_address=192.0.2.1'),
    };
    for (const { ports } of [old, ...Array.from({ length: 20 }, () => workers)])
      expect((await fetch(`http://127.0.0.1:${ports.http}/json`, request)).status).toBe(429);

    const explain = async (text: string): Promise<string[]> => {
      const lines = await until(
        () => replica.weir('explain', 'shop', text),
        (all) => !/respon|timed out/.test(all.join()),
      );
      return lines.map(String).filter((line) => /^ +\d+ {2}the limit|^! /.test(line));
    };
    expect(await explain('user=ann')).toEqual([
      expect.stringMatching(/^ +21 {2}the limit user \(0\/year\) /),
      expect.stringMatching(/^! the release on \S+ cannot search a request's other descriptors/),
    ]);
    expect(await explain('ann')).toEqual([
      expect.stringMatching(/^ +20 {2}the limit user \(0\/year\) /),
      expect.stringMatching(/^! the release on \S+ cannot search by value/),
    ]);

    // The new CLI still explains a value with the old replica, which gets none of the new rows.
    const [code, ...lines] = await until(
      () => runAdminCli(env, ['explain', 'shop', '192.0.2.1']),
      (all) => !/respon|timed out/.test(all.join()),
    );
    expect([code, lines[1]]).toEqual([0, expect.stringMatching(/^no rejections recorded on 3 /)]);
  });
});
