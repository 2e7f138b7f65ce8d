/** Overrides of the domain `*` through faults and beside other features. */
// @module-tag slow
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Redis } from 'ioredis';
import { expect, test } from 'vitest';
import {
  type AdminReplicaOptions,
  startAdminReplica,
  startOwnRedis,
} from '../../support/admin-replica.ts';
import { connectRedis, startOwnCluster } from '../../support/redis/redis-access.ts';
import { formatRequest } from '../../support/replica-pair.ts';

const formatLimits = (domain: string): string =>
  `domain: ${domain}\ndescriptors: [{ key: user, rate_limit: { unit: year, requests_per_unit: 2, block_for: 1h } }]\n`;
const FILES = { 'a.yaml': formatLimits('a'), 'b.yaml': formatLimits('b') };

async function start(options: Omit<AdminReplicaOptions, 'files'> = {}) {
  const replica = await startAdminReplica({ files: FILES, ...options });
  const run = async (command: string): Promise<void> => {
    const [code, ...lines] = await replica.weir(...command.split(' '), '--reason', 'test');
    expect(code, lines.join('\n')).toBe(0);
  };
  /** Returns the limit that the user has in each domain. */
  const readLimits = (user: string, domains = ['a', 'b']): Promise<string[]> =>
    Promise.all(
      domains.map(async (domain) => {
        const [code, ...lines] = await replica.weir(
          ...`counter get ${domain} user=${user} --json`.split(' '),
        );
        if (code !== 0) return 'none';
        const [{ allows, isBlocked }] = JSON.parse(lines.join('')).counters;
        return isBlocked ? 'blocked' : allows;
      }),
    );
  const send = async (user: string, domain = 'a'): Promise<number> =>
    (await replica.json(formatRequest(domain, `user=${user}`))).status;
  return { ...replica, run, readLimits, send };
}

test('on a cluster, another replica follows a block and its exemption', async () => {
  const { env } = await startOwnCluster();
  const [first, second] = [await start({ env }), await start({ env })];
  await first.run('override set * *=eve --limit 0');
  await expect.poll(() => second.readLimits('eve')).toEqual(['blocked', 'blocked']);
  await second.run('override clear a *=eve');
  await expect.poll(() => first.readLimits('eve')).toEqual(['2/year', 'blocked']);
  expect([await first.send('eve', 'a'), await first.send('eve', 'b')]).toEqual([200, 429]);

  // The history merges two streams.
  writeFileSync(join(first.directory, 'b.yaml'), formatLimits('b').replace('2', '3'));
  await expect
    .poll(async () => (await second.weir('history', 'b')).join())
    .toMatch(/limits-changed.*override-set/s);
});

test('a block and its exemption survive an outage that loses all data', async () => {
  const redis = await startOwnRedis();
  const replica = await start({ redisPort: redis.port });
  await replica.run('override set * *=eve --limit 0');
  await replica.run('override clear a *=eve');
  await redis.kill();
  expect([await replica.send('eve', 'a'), await replica.send('eve', 'b')]).toEqual([200, 429]);
  expect(await replica.weir('override', 'clear', '*', '--all', '--reason', 'test')).toEqual([
    1,
    expect.stringContaining('nothing was changed'),
  ]);

  await startOwnRedis(redis.port);
  const later = await start({ redisPort: redis.port });
  await expect.poll(() => later.readLimits('eve')).toEqual(['2/year', 'blocked']);
});

test('an exemption survives a failover that loses it, after which another replica writes', async () => {
  const [main, stale] = await Promise.all([startOwnRedis(), startOwnRedis()]);
  const [mainClient, staleClient] = [connectRedis(main.port), connectRedis(stale.port)];
  const copyOverrides = async (from: Redis, to: Redis) =>
    to.set('weir:overrides', (await from.get('weir:overrides')) ?? '');
  const replica = await start({ redisPort: main.port });
  await replica.run('override set * *=eve --limit 0');
  await copyOverrides(mainClient, staleClient);
  const other = await start({ redisPort: stale.port });

  await replica.run('override clear a *=eve');
  await other.run('override set b user=ann --limit 7');
  await copyOverrides(staleClient, mainClient);
  await expect.poll(() => replica.readLimits('ann')).toEqual(['2/year', '7/year']);
  expect(await replica.readLimits('eve')).toEqual(['2/year', 'blocked']);
});

test('a reload that replaces a listener keeps the override, and an exemption', async () => {
  const { run, readLimits, directory } = await start();
  await run('override set * user --limit 9');
  await run('override clear b user');
  rmSync(join(directory, 'a.yaml'));
  writeFileSync(join(directory, 'c.yaml'), formatLimits('c'));
  await expect.poll(() => readLimits('ann', ['a', 'b', 'c'])).toEqual(['none', '2/year', '9/year']);
  await run('override clear * user');
  expect(await readLimits('ann', ['c'])).toEqual(['2/year']);
});

test('customer records and lockouts act as under an override of their domain', async () => {
  const { run, readLimits, send, weir } = await start({ redisPort: (await startOwnRedis()).port });
  await run('customer set a user=acme --limit 50');
  await run('override set * user --limit 1');
  expect(await readLimits('acme')).toEqual(['50/year', '1/year']);
  await run('override set * user --scale 2');
  expect(await readLimits('acme')).toEqual(['100/year', '4/year']);

  // A block must not leave a lockout behind.
  await run('override set * *=acme --limit 0');
  expect([await send('acme'), await send('acme', 'b')]).toEqual([429, 429]);
  await run('override clear * --all');
  expect([await send('acme'), await send('acme', 'b')]).toEqual([200, 200]);

  expect([await send('eve'), await send('eve'), await send('eve')]).toEqual([200, 200, 429]);
  expect((await weir('lockout', 'list', 'a')).join()).toContain('user=eve');
  await run('override set * --mode open');
  expect(await send('eve')).toBe(200);
  await run('override clear *');
  expect(await send('eve')).toBe(429);
});
