import { describe, expect, test } from 'vitest';
import { DecisionSampler } from '../../../src/admin/live/decision-sampler.ts';
import type { TailFilter } from '../../../src/admin/replica/live.ts';
import { Check } from '../../../src/core/verdict/check.ts';
import { createWorld } from '../../limiter/world.ts';
import { parseTestDescriptors } from '../../support/limits-text.ts';
import { testDescriptor } from '../../support/rules.ts';

const ALL: TailFilter = { domain: '', entries: [], only: '', perSecond: 100 };

function sampleRequests(tails: Readonly<Record<string, TailFilter>>) {
  const sampler = new DecisionSampler(null, 0);
  const world = createWorld(
    [
      { key: 'a', limit: '1/hour' },
      { key: 'free', limit: 'unlimited' },
    ],
    { decisionObserver: sampler },
  );
  sampler.poll({ tails });
  for (const text of ['a=1', 'a=1', 'a=2', 'b=1', 'free=1']) world.ask(text);
  return sampler.poll({ tails });
}

test('applies each tail filter', () => {
  const sampled = (filter: Partial<TailFilter>) =>
    (sampleRequests({ x: { ...ALL, ...filter } }).decisions['x'] ?? []).map(
      ({ answer, counters: [counter] }) =>
        `${answer} ${counter?.entries.map(({ key, value }) => `${key}=${value}`).join()}`,
    );
  expect(sampled({})).toEqual(['ok a=1', 'over_limit a=1', 'ok a=2', 'ok b=1', 'ok free=1']);
  expect(sampled({ only: 'over' })).toEqual(['over_limit a=1']);
  expect(sampled({ only: 'unmatched' })).toEqual(['ok b=1']);
  expect(sampled({ only: 'degraded' })).toEqual([]);
  expect(sampled({ domain: 'other' })).toEqual([]);
  expect(sampled({ entries: [{ key: 'a', value: '' }] })).toHaveLength(3);
  expect(sampled({ entries: [{ key: 'a', value: '2' }] })).toEqual(['ok a=2']);
  expect(sampled({ entries: [{ key: '*', value: '2' }] })).toEqual(['ok a=2']);
  expect(sampled({ entries: [{ key: '*', value: 'b' }] })).toEqual(['ok b=1']);
});

test('a filter by address matches the networks that contain the address, except /0', () => {
  const sampler = new DecisionSampler(null, 0);
  const world = createWorld([{ key: 'a', limit: '9/hour' }], { decisionObserver: sampler });
  const tails = { x: { ...ALL, entries: [{ key: '*', value: '192.0.2.7' }] } };
  const matching = ['192.0.2.7', '192.0.2.7/32', '192.0.2.0/24'];
  sampler.poll({ tails });
  for (const value of [...matching, '192.0.2.77', '192.0.3.0/24', '0.0.0.0/0'])
    world.ask(`a=${value}`);
  const sampled = sampler.poll({ tails }).decisions['x'] ?? [];
  expect(sampled.map(({ counters }) => counters[0]?.entries[0]?.value)).toEqual(matching);
});

test('a flood of rejected clients is sampled, so that few of them cost a hash of their value', {
  tags: 'slow',
}, () => {
  let hashes = 0;
  const sampler = new DecisionSampler(null, 0, (value) => {
    hashes += 1;
    return value;
  });
  const check = new Check();
  for (let client = 0; client < 20_000; client++)
    sampler.recordRejections('d', check, testDescriptor(`a=${client}`), 1);
  // About 3,600 are expected in one period.
  expect(hashes).toBeLessThan(10_000);
});

test('shares one budget among all tails and counts dropped decisions', () => {
  const { decisions, leftOut } = sampleRequests({ x: { ...ALL, perSecond: 4 }, y: ALL });
  expect([decisions['x']?.length, leftOut['x']]).toEqual([2, 3]);
  expect([decisions['y']?.length, leftOut['y']]).toEqual([5, 0]);
  const greedy = sampleRequests({
    x: { ...ALL, perSecond: 1_000_000 },
    y: { ...ALL, perSecond: 2 },
  });
  expect(greedy.decisions['x']).toHaveLength(5);
  expect([greedy.decisions['y']?.length, greedy.leftOut['y']]).toEqual([1, 4]);
});

test('shows the name and count of an exceeded shadow-mode limit', () => {
  const sampler = new DecisionSampler(null, 0);
  const world = createWorld(
    parseTestDescriptors(`domain: d
descriptors:
  - key: user
    rate_limits:
      - { name: now, unit: hour, requests_per_unit: 9 }
      - { name: trial, unit: hour, requests_per_unit: 1, shadow_mode: true }
`),
    { decisionObserver: sampler },
  );
  const tails = { x: ALL, y: { ...ALL, only: 'shadowed' } } as const;
  sampler.poll({ tails });
  for (const text of ['user=a', 'user=a']) world.ask(text);
  const { x: sampled, y: shadowed } = sampler.poll({ tails }).decisions;
  expect(shadowed).toMatchObject([{ answer: 'shadowed' }]);
  expect(sampled).toMatchObject([
    { answer: 'ok', counters: [{ name: 'now', isOver: false }] },
    { answer: 'shadowed', counters: [{ name: 'trial', used: 2, capacity: 1, isOver: true }] },
  ]);
});

test('shows the current count for a zero-hit check, even if it is rejected', () => {
  const sampler = new DecisionSampler(null, 0);
  const world = createWorld([{ key: 'a', limit: '2/hour', isAllOrNothing: true }], {
    decisionObserver: sampler,
  });
  sampler.poll({ tails: { x: ALL } });
  const zeroHits = { descriptors: [testDescriptor('a=1', { hitsAddend: 0 })] };
  for (const extra of [{}, zeroHits, {}, zeroHits]) world.ask('a=1', extra);
  const sampled = sampler.poll({ tails: { x: ALL } }).decisions['x'] ?? [];
  expect(sampled.map(({ answer, counters: [counter] }) => [answer, counter?.used])).toEqual([
    ['ok', 1],
    ['ok', 1],
    ['ok', 2],
    ['over_limit', 2],
  ]);
});

describe.each([
  { body: 'exempt: true', allows: 'exempt', liftedBy: 'exempt' },
  {
    body: 'rate_limit: { unlimited: true, replaces: [{ name: anonymous }] }',
    allows: 'unlimited',
    liftedBy: 'replaces',
  },
])('with $body', ({ body, allows, liftedBy }) => {
  const flat = parseTestDescriptors(`domain: d
descriptors:
  - { key: role, value: admin, ${body} }
  - { key: user, rate_limit: { unit: day, requests_per_unit: 9, replaces: [{ name: anonymous }] } }
  - { key: client, rate_limit: { name: anonymous, unit: day, requests_per_unit: 9 } }
  - { key: route, value: cart, rate_limit: { unit: day, requests_per_unit: 9 } }
  - { key: route, value: health, ${body} }
  - { key: ip, cidr: [10.0.0.0/8], ${body} }
  - { key: ip, cidr: [192.0.2.66], rate_limit: { unit: day, requests_per_unit: 0 } }
`);
  const descriptors = [...flat, { key: 'team', children: flat.slice(0, 1) }];

  function sample(text: string, only: TailFilter['only']) {
    const sampler = new DecisionSampler(null, 0, null, { current: createWorld(descriptors).rules });
    const tails = { x: { ...ALL, only } };
    sampler.poll({ tails });
    createWorld(descriptors, { decisionObserver: sampler }).ask(text);
    return sampler.poll({ tails }).decisions['x'] ?? [];
  }

  test('records the exemption and the limits that it lifts', () => {
    expect(sample('client=a + ip=10.1.2.3', '')).toMatchObject([
      { counters: [{ allows: '', liftedBy }, { allows }] },
    ]);
  });

  test.each([
    ['client=a + ip=10.1.2.3', 0],
    ['user=ann + client=a + ip=192.0.2.7', 0],
    ['client=a + team=a,role=guest', 0],
    ['usr=ann + client=a + ip=10.1.2.3', 1],
    ['client=a + route=crat', 1],
    ['client=a + remote_address=192.0.2.7', 1],
    ['client=a + team=a', 1],
    ['ip=192.0.2.7', 1],
  ])('the filter for unmatched requests lists %s %i times', (text, count) => {
    expect(sample(text, 'unmatched')).toHaveLength(count);
  });
});
