/** Overrides in a fleet that also has a replica or the CLI of the previous release. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { runAdminCli, startAdminReplica, startOwnRedis } from '../../support/admin-replica.ts';
import { findCli } from '../../support/cli-script.ts';
import { freePort } from '../../support/free-ports.ts';
import { describeWithReleased, PREVIOUS_RELEASE } from '../../support/programs.ts';
import { formatRequest } from '../../support/replica-pair.ts';
import { startService } from '../../support/service.ts';

const DOMAINS = ['a', 'b'];
const files = Object.fromEntries(
  DOMAINS.map((domain) => [
    `${domain}.yaml`,
    `domain: ${domain}\ndescriptors: [{ key: user, rate_limit: { unit: year, requests_per_unit: 1000 } }]`,
  ]),
);
const REASON = ['--reason', 'test'];
const block = (value: string) => ['override', 'set', '*', `*=${value}`, '--limit', '0', ...REASON];

function sendEverywhere(port: number | string, user: string): Promise<number[]> {
  return Promise.all(
    DOMAINS.map(async (domain) => {
      const request = { method: 'POST', body: formatRequest(domain, `user=${user}`) };
      return (await fetch(`http://127.0.0.1:${port}/json`, request)).status;
    }),
  );
}

describeWithReleased(PREVIOUS_RELEASE, 'overrides of every domain', (main) => {
  test('apply on both releases, whichever of them sets or clears one', async () => {
    const { port: redisPort } = await startOwnRedis();
    const current = await startAdminReplica({ files, redisPort });
    for (const user of ['eve', 'mallory']) await current.weir(...block(user));
    await current.weir('override', 'clear', 'b', '*=mallory', ...REASON);

    // A rollback begins.
    const env = { ADMIN_PORT: String(await freePort()) };
    await using old = await startService({ files, redisPort, main, env });
    await expect.poll(() => sendEverywhere(old.ports.http, 'eve')).toEqual([429, 429]);
    expect(await sendEverywhere(old.ports.http, 'mallory')).toEqual([429, 200]);

    expect((await runAdminCli(env, block('bob')))[0]).toBe(0);
    await expect.poll(() => sendEverywhere(current.httpPort, 'bob')).toEqual([429, 429]);
    expect(await sendEverywhere(current.httpPort, 'mallory')).toEqual([429, 200]);
    expect((await runAdminCli(env, ['override', 'clear', '*', '*=mallory', ...REASON]))[0]).toBe(0);
    await expect.poll(() => sendEverywhere(current.httpPort, 'mallory')).toEqual([200, 200]);

    expect((await current.weir(...block('192.0.2.7')))[0]).toBe(0);
    await expect.poll(() => sendEverywhere(old.ports.http, '192.0.2.7/32')).toEqual([429, 429]);
    await current.weir('override', 'clear', '*', '*=192.0.2.7', ...REASON);
    await expect.poll(() => sendEverywhere(old.ports.http, '192.0.2.7/32')).toEqual([200, 200]);
  });

  test('are cleared by the old CLI', async () => {
    const current = await startAdminReplica({ files });
    await current.weir(...block('eve'));
    const args = ['override', 'clear', '*', '*=eve', '--server', new URL(current.url).host];
    const cli = findCli(main);
    const { stdout } = await promisify(execFile)(process.execPath, [cli, ...args, ...REASON]);
    expect(stdout).toMatch(/^cleared: .*\*=eve/);
    expect(await current.weir('override', 'list')).toEqual([
      0,
      'no overrides: the limits files apply',
    ]);
  });
});

describeWithReleased(PREVIOUS_RELEASE, 'the block of a descriptor', (main) => {
  test('applies on both releases, and either lifts the block that the other has set', async () => {
    const { port: redisPort } = await startOwnRedis();
    const current = await startAdminReplica({ files, redisPort });
    const env = { ADMIN_PORT: String(await freePort()) };
    await using old = await startService({ files, redisPort, main, env });
    const oldWeir = (...args: string[]) => runAdminCli(env, args);
    const expectOnBoth = async (user: string, statuses: number[]) => {
      for (const port of [old.ports.http, current.httpPort])
        await expect.poll(() => sendEverywhere(port, user)).toEqual(statuses);
    };
    for (const [setter, lifter] of [
      [current.weir, oldWeir],
      [oldWeir, current.weir],
    ] as const) {
      await setter('override', 'set', 'a', 'user=eve', '--limit', '0', ...REASON);
      await expectOnBoth('eve', [429, 200]);
      await expectOnBoth('ann', [200, 200]);
      await lifter('override', 'clear', 'a', 'user=eve', ...REASON);
      await expectOnBoth('eve', [200, 200]);
    }
  });
});

describeWithReleased(PREVIOUS_RELEASE, 'a raise of a blocked client', (main) => {
  const runOldCli = async (env: Record<string, string>, args: readonly string[]) => {
    const { stdout, stderr } = await promisify(execFile)(
      process.execPath,
      [findCli(main), ...args],
      { env },
    );
    return stdout + stderr;
  };
  const set = (limit: string) => ['override', 'set', 'a', 'user=eve', '--limit', limit, ...REASON];

  test('prints a clear that the old CLI can run, and then applies on both releases', async () => {
    const { port: redisPort } = await startOwnRedis();
    const current = await startAdminReplica({ files, redisPort });
    const env = { ADMIN_PORT: new URL(current.url).port };
    await current.weir(...set('0'));
    const printed =
      /weir (override clear .* --reason \w+)/.exec(await runOldCli(env, set('1')))?.[1] ?? '';
    expect(await sendEverywhere(current.httpPort, 'eve')).toEqual([429, 200]);
    await runOldCli(env, printed.split(' '));
    await using old = await startService({ files, redisPort, main });
    expect(await sendEverywhere(current.httpPort, 'eve')).toEqual([200, 200]);
    expect(await sendEverywhere(old.ports.http, 'eve')).toEqual([429, 200]);
  });
});
