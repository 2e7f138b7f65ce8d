/** Given only a client's ID or address, `weir explain` names the limit that rejected it, in every recipe of the manual. */
// @module-tag slow
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { startAdminReplica } from '../../support/admin-replica.ts';
import { findRecipe } from '../../support/docs/limits-page.ts';
import {
  buildCaseFiles,
  exhaustLimit,
  listRejectionCases,
} from '../../support/docs/rejection-cases.ts';
import { formatRequest, startReplica } from '../../support/replica-pair.ts';
import { expectRejection, predictsRejection, readRejections } from './recipe-cases.ts';

const CASES = listRejectionCases();
const TENANTS = findRecipe('Limit each tenant and each user within it').limits;
const asUser = (tenant: string, user: string): string =>
  `tenant=${tenant} + tenant=${tenant},user=${user}`;

// The clock stands still, so the recipes keep their periods. Within a day, every fixed window ends.
beforeEach(() => void vi.useFakeTimers({ toFake: ['Date'], now: Date.UTC(2027, 0, 31, 12) }));
afterEach(() => void vi.useRealTimers());

test('finds every limit of every recipe, also after its window has reset', async () => {
  expect(CASES.length).toBeGreaterThan(60);
  const replica = await startAdminReplica({ files: buildCaseFiles(CASES) });
  const send = async (domain: string, text: string): Promise<number> =>
    (await replica.json(formatRequest(domain, text))).status;
  /** Returns the titles of the cases whose next request is said to be rejected. */
  const explainAll = async (): Promise<string[]> => {
    const rejected = [];
    for (const given of CASES)
      for (const id of given.ids) {
        const lines = await replica.weir('explain', given.domain, id);
        expectRejection(lines, given, id);
        if (predictsRejection(lines, given)) rejected.push(given.title);
      }
    return rejected;
  };
  for (const given of CASES) await exhaustLimit(given, send);
  expect(await explainAll()).toEqual(CASES.flatMap(({ title, ids }) => ids.map(() => title)));

  vi.setSystemTime(Date.now() + 23 * 3_600_000);
  const predicted = await explainAll();
  const rejected = [];
  for (const { title, domain, request, ids } of CASES)
    if ((await send(domain, request)) === 429) rejected.push(...ids.map(() => title));
  expect(predicted).toEqual(rejected);
  // Only the limits of 0 and the sliding days still reject.
  expect(new Set(rejected).size).toBeLessThan(10);
});

test('lists both clients that share an ID, and blames neither for the other', async () => {
  const replica = await startReplica(TENANTS);
  await replica.allowed(asUser('acme', 'ann'), 101);
  await replica.allowed(asUser('acme', 'bob'), 52);
  await replica.send(asUser('bits', 'bob'));
  vi.setSystemTime(Date.now() + 1000);
  await replica.allowed(asUser('bits', 'ann'), 101);
  const ann = await replica.weir('explain', 'shop', 'ann');
  expect(ann.slice(1, 3)).toEqual([
    "'ann' is a value, so this explains tenant=bits,user=ann.",
    'It is also counted as tenant=acme,user=ann.',
  ]);
  expect(readRejections(ann).map(({ descriptor }) => descriptor)).toEqual([
    'tenant=bits,user=ann',
    'tenant=acme,user=ann',
  ]);
  expect(readRejections(await replica.weir('explain', 'shop', 'bob'))).toEqual([
    {
      limit: 'the limit per-tenant (150/minute)',
      descriptor: 'tenant=acme, sent with tenant=acme,user=bob',
    },
  ]);
  const other = await replica.weir('explain', 'shop', 'tenant=bits,user=bob');
  expect(other.join('\n')).toMatch(/no rejections recorded/);
  expect(other.join('\n')).not.toMatch(/acme|next request/);
});

test("finds a tenant's users during another tenant's flood, and admits what it lacks", async () => {
  const replica = await startReplica(TENANTS.replace('150', '1'));
  const flood = async (first: number): Promise<void> => {
    for (let user = first; user < first + 1200; user += 1)
      await replica.send(asUser('acme', `u${user}`));
  };
  await flood(0);
  for (const user of ['first', 'ann', 'bob']) await replica.send(asUser('bits', user));
  await flood(1200);
  for (const user of ['ann', 'bob'])
    expect(readRejections(await replica.weir('explain', 'shop', user))).toEqual([
      {
        limit: 'the limit per-tenant (1/minute)',
        descriptor: `tenant=bits, sent with tenant=bits,user=${user}`,
      },
    ]);
  const readNotes = async (text: string): Promise<string[]> =>
    (await replica.weir('explain', 'shop', text))
      .map(String)
      .filter((line) => line.startsWith('! '));
  expect(await readNotes('u2000')).toEqual([expect.stringContaining('may be missing')]);
  expect(await readNotes('tenant=acme,user=u2000')).toEqual([
    expect.stringContaining('per-tenant (1/minute) rejected 2,399 requests with tenant=acme until'),
  ]);
  expect(await readNotes('tenant=bits,user=eve')).toEqual([]);
});

test('finds an ID in Base64, which looks like a descriptor', async () => {
  const replica = await startReplica(TENANTS.replace('150', '0'));
  const descriptors = [{ entries: [{ key: 'tenant', value: 'YQ==' }] }];
  await replica.json(JSON.stringify({ domain: 'shop', descriptors }));
  expect((await replica.weir('explain', 'shop', 'YQ=='))[1]).toBe(
    "'YQ==' is a value, so this explains tenant=YQ==.",
  );
});
