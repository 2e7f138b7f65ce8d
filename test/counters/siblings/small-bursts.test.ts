/** Token buckets that drain while a batch is on its way. */
import { describe, expect, test } from 'vitest';
import { SimulatedFleet } from './simulated-fleet.ts';

describe.each([
  { rate: 10, burst: 1, gapMs: 103, requests: 50 },
  { rate: 100, burst: 2, gapMs: 11, requests: 200 },
  { rate: 1000, burst: 3, gapMs: 1.1, requests: 1000 },
])('a token bucket of $rate/s with a burst of $burst', ({ rate, burst, gapMs, requests }) => {
  /** Returns how many requests are allowed. Another client's small limit uses up the credit for early batches. */
  function play(speed: number): number {
    const bucket = `{ unit: second, requests_per_unit: ${rate}, burst: ${burst}, algorithm: token_bucket }`;
    const other = '{ key: other, rate_limit: { unit: second, requests_per_unit: 1 } }';
    using fleet = new SimulatedFleet(3, `[{ key: user, rate_limit: ${bucket} }, ${other}]`);
    fleet.fail();
    let [sent, allowed] = [0, 0];
    for (let ms = 0; sent < speed * requests; ms += 1) {
      fleet.advanceTo(ms);
      if (ms % 4 === 0) fleet.send(ms, `other=${ms}`);
      for (; (sent * gapMs) / speed < ms + 1; sent += 1)
        if (fleet.send(sent, 'user=ann')) allowed += 1;
    }
    return allowed;
  }

  test('rejects no client that waits for each token', { tags: 'slow' }, () => {
    expect(play(1)).toBe(requests);
  });

  test('holds a greedy client to its rate', { tags: 'slow' }, () => {
    expect(play(3)).toBeLessThanOrEqual((1.05 * requests * gapMs * rate) / 1000);
  });
});
