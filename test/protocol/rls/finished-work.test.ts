import { expect, test } from 'vitest';
import { isFinishedWork } from '../../../src/protocol/rls/finished-work.ts';
import { requestBytes } from '../../support/clients/request-bytes.ts';
import { fc } from '../../support/seeded.ts';

const user = (value = 'ann') => ({ key: 'user', value });
const PLAIN = { entries: [user('x'.repeat(20_000))] };
const declare = (value: string) => ({ entries: [{ key: 'weir_cost', value }, user()] });

/** Returns the results without and with `costs: reported`. The request is surrounded by a refund's bytes. */
function classify(request: object): boolean[] {
  const around = Buffer.of(0x12, 2, 0x20, 1);
  const bytes = Buffer.concat([around, requestBytes({ domain: 'shop', ...request }), around]);
  return [false, true].map((costs) => isFinishedWork(bytes, 4, bytes.length - 4, costs));
}

test.each([
  ['a refund', { entries: [user()], hitsAddend: 300, isNegativeHits: true }, [true, true]],
  [
    'a release',
    { entries: [{ key: 'weir_place', value: '1:2' }], isNegativeHits: true },
    [true, true],
  ],
  ['a reported cost', declare('reported'), [true, true]],
  ['an estimated cost', declare('estimated'), [true, true]],
  ['an upfront cost', declare('upfront'), [false, false]],
  ['a misspelled cost', declare('reportes'), [false, false]],
  ['an undeclared cost', { entries: [user()], hitsAddend: 1 }, [false, true]],
  ['a zero-hit check', { entries: [user()], hitsAddend: 0 }, [false, false]],
  ['its own limit', { entries: [user()], limit: { requestsPerUnit: 1, unit: 1 } }, [false, false]],
  ["a refund's bytes in a value", { entries: [user('\x12\x02\x20\x01')] }, [false, false]],
])('a descriptor with %s is recognized in any position', (_, descriptor, expected) => {
  for (const descriptors of [[descriptor], [descriptor, PLAIN], [PLAIN, descriptor, PLAIN]])
    expect(classify({ descriptors, hitsAddend: 1 })).toEqual(expected);
});

test.each([2, 128, 2 ** 30, 2 ** 32 - 1])(
  "a request's own cost of %i may be reported",
  (hitsAddend) => {
    expect(classify({ descriptors: [PLAIN], hitsAddend })).toEqual([false, true]);
  },
);

test('malformed bytes end the search', async () => {
  const bytes = fc.array(fc.constantFrom(0, 1, 0x0a, 0x12, 0x1a, 0x7f, 0x80, 0xff), {
    size: 'medium',
  });
  await fc.assert(
    fc.property(bytes, (all) => !isFinishedWork(Uint8Array.from(all), 0, all.length, false)),
  );
});
