/** Commands show a limit under one name, and accept that name. */
import { expect, test } from 'vitest';
import { startOwnRedis } from '../support/admin-replica.ts';
import { startReplica } from '../support/replica-pair.ts';
import { until } from '../support/waiting.ts';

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

test('weir explain finds the descriptor of a bare address, but not of a mistyped key', {
  tags: 'slow',
}, async () => {
  const { replica, run } = await start();
  await replica.allowed(LOGIN, 3);
  const explanation = await run('explain shop 192.0.2.66');
  expect(explanation).toContain(`so this explains ${LOGIN}.`);
  expect(explanation).toContain('a lockout after exceeding failed-logins');
  expect(await run('explain shop ruote')).toContain("'ruote' is read as a key without a value");
});

test.each([
  ['failed-logins', LOGIN, 'failed-logins --limit 4'],
  ['route=checkout,api_key', 'route=checkout,api_key=k', '--limit route=checkout,api_key=4'],
  ['path=/api/*', 'path=/api/orders', '--limit path=/api/*=4'],
])('every command shows and accepts %s', { tags: 'slow' }, async (name, descriptor, override) => {
  const { replica, run } = await start();
  await replica.allowed(descriptor, 3);
  const [outputs, reason] = [[] as string[], '--reason test'];
  for (const command of [
    `explain shop ${descriptor}`,
    `counter get shop ${descriptor} --limit ${name}`,
    `lockout list shop --limit ${name}`,
    `lockout lift shop ${descriptor} --limit ${name} --reset ${reason}`,
    `override set shop ${override} ${reason}`,
    'override list',
    'history',
  ])
    outputs.push(await run(command));
  // A stall can leave a sample without the replica's report.
  outputs.push(
    await until(
      () => run('top'),
      (output) => !output.includes('0 of 0 limits'),
    ),
  );
  for (const output of outputs) {
    expect(output).toMatch(/^0\n/);
    expect(output).toContain(name);
    expect(output).not.toMatch(/(?<![✓✗] )(?:route|path)_/);
  }
  expect(await replica.allowed(descriptor, 5)).toBe(4);
  expect(await run(`override clear shop ${name} ${reason}`)).toContain(name);
  expect(await replica.allowed(`${descriptor}0`.replace('660', '67'), 2)).toBe(1);
});

test.each([
  ['route=checkout,api_key', 'route=checkout,api_key=k', 'route_checkout.api_key'],
  ['route=checkout,api_key=', 'route=checkout,api_key=k', 'route_checkout.api_key'],
  ['path=/api/*', 'path=/api/orders', "'path_/api/*'"],
])(
  'blocking %s blocks only the client that sends this descriptor',
  { tags: 'slow' },
  async (target, other, path) => {
    const { replica, run } = await start();
    const output = await run(`override set shop ${target} --limit 0 --reason test`);
    expect(output).toContain(`to change the limit for all clients, use the target ${path}`);
    expect(await replica.allowed(target, 1)).toBe(0);
    expect(await replica.allowed(other, 1)).toBe(1);

    await run(`override set shop ${path.replaceAll("'", '')} --limit 3 --reason test`);
    expect(await run(`override clear shop ${target} --reason test`)).toMatch(/cleared: .*: 0/);
    expect(await replica.allowed(other, 5)).toBe(2);
  },
);

test('an override is stored by path, which 0.6.0 understands', async () => {
  const { run } = await start();
  await run('override set shop --scale route=checkout,api_key=2 --reason test');
  expect(JSON.parse((await run('override list --json')).slice(2)).overrides).toContainEqual(
    expect.objectContaining({
      target: { domain: 'shop', rule: 'route_checkout.api_key', entries: [] },
      displayName: 'route=checkout,api_key',
    }),
  );
});

test("a customer's limit is set and removed by its name, and stored by path", {
  tags: 'slow',
}, async () => {
  const { replica, run } = await start();
  const [customer, name] = ['route=checkout,api_key=k', 'route=checkout,api_key'];
  const set = (flags: string) => run(`customer set shop ${customer} ${flags} --reason test`);
  expect(await set(`--limit ${name}=3`)).toContain('route_checkout.api_key=3');
  expect(await set(`--limit ${name}=+2 --until period-end --request-id 1`)).toMatch(/^0\n/);
  expect(await replica.allowed(customer, 9)).toBe(5);
  expect(await set(`--unset ${name} --cancel ${name}`)).toContain('→ no record');
});
