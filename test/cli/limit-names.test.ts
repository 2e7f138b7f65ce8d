/** Commands show a limit under one name, and accept that name. */
import { expect, test } from 'vitest';
import { startOwnRedis } from '../support/admin-replica.ts';
import { startReplica } from '../support/replica-pair.ts';

const LIMITS = `domain: shop
descriptors:
  - key: route
    value: login
    descriptors:
      - key: remote_address
        rate_limit: { name: failed-logins, unit: year, requests_per_unit: 1, block_for: 1h }
  - key: route
    value: checkout
    descriptors:
      - key: api_key
        rate_limit: { unit: year, requests_per_unit: 1, block_for: 1h }
  - key: path
    value: /api/*
    rate_limit: { unit: year, requests_per_unit: 1, block_for: 1h }
`;
const LOGIN = 'route=login,remote_address=192.0.2.66';

async function start() {
  const replica = await startReplica(LIMITS, { redisPort: (await startOwnRedis()).port });
  const run = async (command: string): Promise<string> =>
    (await replica.weir(...command.split(' '))).join('\n');
  return { replica, run };
}

test('weir explain finds the descriptor of a bare address, but not of a mistyped key', async () => {
  const { replica, run } = await start();
  await replica.allowed(LOGIN, 3);
  const explanation = await run('explain shop 192.0.2.66');
  expect(explanation).toContain(`so this explains ${LOGIN}.`);
  expect(explanation).toContain('a lockout after exceeding failed-logins');
  expect(await run('explain shop ruote')).toContain("'ruote' is read as a key without a value");
});

test.each([
  ['failed-logins', LOGIN],
  ['route=checkout,api_key', 'route=checkout,api_key=k'],
  ['path=/api/*', 'path=/api/orders'],
])('every command shows and accepts %s', async (name, descriptor) => {
  const { replica, run } = await start();
  await replica.allowed(descriptor, 3);
  const [outputs, reason] = [[] as string[], '--reason test'];
  for (const command of [
    `explain shop ${descriptor}`,
    `counter get shop ${descriptor} --limit ${name}`,
    `lockout list shop --limit ${name}`,
    `lockout lift shop ${descriptor} --limit ${name} --reset ${reason}`,
    `override set shop ${name} --limit 4 ${reason}`,
    'override list',
    'top',
    'history',
  ])
    outputs.push(await run(command));
  for (const output of outputs) {
    expect(output).toMatch(/^0\n/);
    expect(output).toContain(name);
    expect(output).not.toMatch(/(?<![✓✗] )(?:route|path)_/);
  }
  expect(await replica.allowed(descriptor, 5)).toBe(4);
  expect(await run(`override clear shop ${name} ${reason}`)).toContain(name);
  expect(await replica.allowed(`${descriptor}0`.replace('660', '67'), 2)).toBe(1);
});

test('an override is stored by path, which 0.6.0 understands, and an empty value selects no whole limit', async () => {
  const { replica, run } = await start();
  await run('override set shop route=checkout,api_key= --limit 0 --reason test');
  expect(await replica.allowed('route=checkout,api_key=k', 1)).toBe(1);
  await run('override set shop route=checkout,api_key --scale 2 --reason test');
  expect(JSON.parse((await run('override list --json')).slice(2)).overrides).toContainEqual(
    expect.objectContaining({
      target: { domain: 'shop', rule: 'route_checkout.api_key', entries: [] },
      displayName: 'route=checkout,api_key',
    }),
  );
});
