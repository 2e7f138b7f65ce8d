/** Runs the runbooks' commands that no page's fix covers, as they are printed. */
// @module-tag slow
import { expect, test } from 'vitest';
import { createLimitsDirectory } from '../../config/support.ts';
import { buildLimits, startFleet } from '../real-fleet.ts';
import { readRunbooks } from '../shipped.ts';
import { findRunbookCommand } from './advice.ts';

const SUCCESS = /^0\n/;
const perYear = (requests: number) => `rate_limit: { unit: year, requests_per_unit: ${requests} }`;

test('the emergency block of a user spares the tenant with the same ID', async () => {
  const limits = `domain: shop\ndescriptors: [{ key: user, ${perYear(100)} }, { key: tenant, ${perYear(100)} }]`;
  await using fleet = await startFleet({ limits });
  const { a } = fleet;
  const run = (words: string) =>
    a.run(findRunbookCommand('emergency-actions', words).replace('eve', '42'));
  expect(await run('--reason abuse')).toMatch(SUCCESS);
  expect(await a.send('user=42 + tenant=7')).toBe(0);
  expect(await a.send('user=# + tenant=42', 20)).toBe(20);
  expect(await run('--reason resolved')).toMatch(SUCCESS);
  expect(await a.send('user=42 + tenant=7')).toBe(1);
});

test('a client that is blocked under every key does not use up a shared limit', async () => {
  const limits = `domain: shop\ndescriptors: [{ key: user, ${perYear(100)} }, { key: site, value: all, ${perYear(10)} }]`;
  await using fleet = await startFleet({ limits });
  const { a } = fleet;
  const [anyKey = ''] =
    /(?<=block `)[^`]+/.exec(readRunbooks().get('emergency-actions') ?? '') ?? [];
  const block = findRunbookCommand('emergency-actions', 'eve').replace('user=eve', anyKey);
  expect(await a.run(block)).toMatch(SUCCESS);
  expect([await a.send('user=eve + site=all', 10), await a.send('user=ann + site=all')]).toEqual([
    0, 1,
  ]);
});

test('an override whose rule is gone is cleared by the name that the list shows', async () => {
  const ban = (network: string) =>
    `domain: shop\ndescriptors: [{ key: remote_address, cidr: [${network}], ${perYear(0)} }]`;
  await using fleet = await startFleet({ limits: ban('198.51.100.0/24') });
  const { a } = fleet;
  const raise = 'weir override set shop --limit=remote_address=198.51.100.0/24=200/year';
  expect(await a.run(`${raise} --reason 'wrong limit'`)).toMatch(SUCCESS);
  await a.edit(ban('198.51.100.7/32'));
  const list = await a.run(findRunbookCommand('wrong-limit', 'override list'));
  const [name = ''] = /\S*198\.51\.100\.0\/24/.exec(list) ?? [];
  const clear = findRunbookCommand('wrong-limit', 'override clear').replace('login', name);
  expect(await a.run(clear)).toMatch(SUCCESS);
  expect(await a.run('weir override list')).toMatch(/no overrides/);
});

test("the command that ends a page changes no customer's limit", async () => {
  const limits = buildLimits('2, name: login, plans: { pro: 5 }');
  await using fleet = await startFleet({ limits: `${limits}\ncustomer_key: user` });
  const { a } = fleet;
  for (const record of ['user=pro --plan pro', 'user=own --limit login=7'])
    expect(await a.run(`weir customer set shop ${record} --reason signed`)).toMatch(SUCCESS);
  expect(await a.run(findRunbookCommand('wrong-limit', '--scale 1 '))).toMatch(SUCCESS);
  const allowed = ['free', 'pro', 'own'].map((user) => a.send(`user=${user}`, 9));
  expect(await Promise.all(allowed)).toEqual([2, 5, 7]);
  const lookUp = findRunbookCommand('wrong-limit', 'customer get');
  expect(await a.run(lookUp.replace('customer=acme', 'user=pro'))).toMatch(/^0\n.*plan.*pro/is);
  await a.awaitStatus(SUCCESS);
});

test('a domain is emptied by importing one row and deleting its customer', async () => {
  await using fleet = await startFleet();
  const { a } = fleet;
  const folder = createLimitsDirectory({ 'one.csv': 'user,blocked\nnobody,yes\n' });
  for (const command of [
    'weir customer block shop user=outdated',
    `weir customer import shop ${folder}/one.csv --replace --max-removals 100%`,
    `${findRunbookCommand('replication', 'customer delete')} shop user=nobody`,
  ])
    expect(await a.run(`${command} --reason restore`)).toMatch(SUCCESS);
  expect(await a.run('weir customer list shop')).toMatch(/no matching customers/);
});
