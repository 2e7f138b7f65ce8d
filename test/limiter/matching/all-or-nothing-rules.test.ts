/** `charge: all_or_nothing` on a descriptor, instead of the whole domain. */
import { expect, test } from 'vitest';
import { startReplica } from '../../support/replica-pair.ts';

const ONE = 'rate_limit: { unit: year, requests_per_unit: 1 }';
const LIMITS = `domain: shop
descriptors:
  - { key: site, rate_limit: { unit: year, requests_per_unit: 100 } }
  - { key: plain, ${ONE} }
  - { key: own, charge: all_or_nothing, ${ONE} }
  - key: parent
    charge: all_or_nothing
    descriptors: [{ key: child, ${ONE} }, { key: counted, charge: all, ${ONE} }]
  - key: strict
    charge: all
    descriptors: [{ key: child, charge: all_or_nothing, ${ONE} }]
`;

test.each([
  { descriptor: 'plain=a', site: 3, own: 3 },
  { descriptor: 'own=a', site: 1, own: 1 },
  { descriptor: 'parent=a,child=a', site: 1, own: 1 },
  { descriptor: 'parent=a,counted=a', site: 1, own: 3 },
  { descriptor: 'strict=a,child=a', site: 1, own: 1 },
])('of 3 requests for $descriptor, the site counts $site and the rule $own', async (row) => {
  const { allowed, counts } = await startReplica(LIMITS);
  expect(await allowed(`site=a + ${row.descriptor}`, 3)).toBe(1);
  expect([await counts('site=a'), await counts(row.descriptor)]).toEqual([[row.site], [row.own]]);
});

test("a request-supplied limit takes it from the file's rule", async () => {
  const { allowed, counts } = await startReplica(LIMITS);
  expect(await allowed('site=a + own=a~2/YEAR', 5)).toBe(2);
  expect(await counts('site=a')).toEqual([2]);
});

test('weir explain shows it only for the rules that have it', async () => {
  const { explain } = await startReplica(LIMITS);
  for (const descriptor of ['own=a', 'parent=a,child=a'])
    expect(await explain(descriptor)).toMatch(/^charge: all_or_nothing$/m);
  expect(await explain('plain=a')).not.toContain('all_or_nothing');
});
