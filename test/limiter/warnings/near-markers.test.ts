/** Which claims of a `warn_near` marker a process spares the store. */
import { expect, test } from 'vitest';
import { Check } from '../../../src/core/verdict/check.ts';
import { NearMarkers } from '../../../src/limiter/warnings/near-markers.ts';
import { testRule } from '../../support/rules.ts';

const { limit } = testRule();
const counter = Object.assign(new Check(), { limit, resetMs: limit.window.lengthMs });

test.each([
  [39_999, 0, true],
  [40_000, 0, false],
  [7, 500_000, true],
  [8, 500_000, false],
])('after %i claims with keys of %i characters, a marker is known: %s', (count, size, isKnown) => {
  const markers = new NearMarkers('');
  const claim = (index: number) =>
    markers.claim('first', Object.assign(counter, { key: `${index}`.padEnd(size) }), 0);
  for (let index = 0; index <= count; index++) markers.complete(claim(index) as Check, 0);
  expect(claim(0) === null).toBe(isKnown);
});

test('a marker has the key prefix once, and is known until it expires in the store', () => {
  const markers = new NearMarkers('p:');
  const claim = (now: number) =>
    markers.claim('first', Object.assign(counter, { key: 'p:k' }), now);
  const marker = claim(0) as Check;
  expect(marker.key).toBe(`p:near,first,${limit.window.id},0,k`);
  markers.complete(Object.assign(marker, { resetMs: 100 }), 0);
  expect([claim(99), claim(100)?.key]).toEqual([null, marker.key]);
});
