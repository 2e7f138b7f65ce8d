/** A proxy that the settings do not declare must not produce an empty or partial listing. */
import { expect, test } from 'vitest';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { describeWithEnvoy, describeWithTwemproxy } from '../../support/programs.ts';
import { type RedisProxy, startEnvoyProxy, Twemproxy } from '../../support/redis/redis-proxies.ts';
import { DECADE, startUsageReplica } from './fixture.ts';

function defineProxyTest(startProxy: (serverPorts: number[]) => Promise<RedisProxy>): void {
  test('weir usage reports the proxy', async () => {
    await using proxy = await startProxy([(await startOwnRedis()).port]);
    const rules = `  - { key: customer, rate_limit: { ${DECADE} } }`;
    const { weir } = await startUsageReplica(rules, { redisPort: proxy.port });
    expect(await weir('usage', 'shop', '--limit', 'customer')).toEqual([
      1,
      expect.stringContaining('a Redis proxy cannot list keys'),
    ]);
  });
}

describeWithEnvoy('behind Envoy', (program) =>
  defineProxyTest((ports) => startEnvoyProxy(program, ports)),
);
describeWithTwemproxy('behind twemproxy', (program) =>
  defineProxyTest((ports) => Twemproxy.start(program, ports)),
);
