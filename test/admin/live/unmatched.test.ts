import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { UnmatchedLog } from '../../../src/admin/live/unmatched-log.ts';
import { formatRequest, startReplicaPair } from '../../support/replica-pair.ts';

const LIMITS = `domain: shop
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: 5 } }
  - { key: remote_address, cidr: [192.0.2.0/24], rate_limit: { unit: year, requests_per_unit: 0 } }
  - { key: route, value: login, descriptors: [{ key: ip, rate_limit: { unit: year, requests_per_unit: 5 } }] }
  - { key: trace }
`;

test('weir status names what another replica could not match, until the limits are corrected', {
  tags: 'slow',
}, async () => {
  const { a, b } = await startReplicaPair(LIMITS);
  const listNotices = async () => {
    const [code, ...lines] = await a.weir('status');
    const notices = lines.filter((line) => line.startsWith('! '));
    return { code, notices: notices.map((line) => line.replace(/ \(last seen .*/, '')).toSorted() };
  };
  // Each of these has the keys of a descriptor in the file.
  await b.send('user=ann + remote_address=198.51.100.1 + route=cart,ip=1 + trace=1');
  await b.send('user=ann,weir_cost=reported@1');
  expect(await listNotices()).toEqual({ code: 0, notices: [] });

  await b.json(formatRequest('istio', 'user=ann + route=api'));
  await b.send('users=ann + ip=1,route=login');
  await expect.poll(listNotices).toEqual({
    code: 1,
    notices: [
      "! requests for the domain 'istio' are not limited, because no limits file defines it; the nearest domain is 'shop'",
      "! shop: descriptors with the keys 'ip,route' are not limited, because no rule has those keys; the nearest rule has 'route,ip'",
      "! shop: descriptors with the keys 'users' are not limited, because no rule has those keys; the nearest rule has 'user'",
    ],
  });

  for (const { directory } of [a, b]) {
    const declared = '  - { key: users }\n  - { key: ip, descriptors: [{ key: route }] }\n';
    writeFileSync(join(directory, 'limits.yaml'), LIMITS + declared);
    writeFileSync(
      join(directory, 'istio.yaml'),
      'domain: istio\ndescriptors: [{ key: user }, { key: route }]\n',
    );
  }
  await expect.poll(listNotices).toEqual({ code: 0, notices: [] });
});

test('the log forgets keys after five minutes', () => {
  let now = 0;
  const log = new UnmatchedLog(() => now);
  log.record('shop', [{ key: 'user', value: 'ann' }]);
  now = 299_999;
  expect(log.list()).toEqual([{ domain: 'shop', keys: ['user'], ageMs: 299_999 }]);
  now = 300_000;
  expect(log.list()).toEqual([]);
});

test('a flood of distinct keys is bounded, and the latest is still reported', () => {
  let now = 0;
  const log = new UnmatchedLog(() => (now += 1));
  for (let i = 0; i < 50_000; i++) log.record('shop', [{ key: `key-${i}`, value: '' }]);
  expect(log.list().length).toBeLessThan(1000);
  expect(log.list()[0]?.keys).toEqual(['key-49999']);
});

test('a descriptor that is too long to report does not hide older ones', () => {
  let now = 0;
  const log = new UnmatchedLog(() => (now += 1));
  log.record('shop', [{ key: 'users', value: '' }]);
  const longEntry = { key: 'k'.repeat(4000), value: '' };
  log.record('shop', [longEntry, longEntry, longEntry, longEntry, longEntry, longEntry]);
  expect(log.list().map(({ keys }) => keys)).toEqual([['users']]);
});
