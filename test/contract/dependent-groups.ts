/** The CounterStore contract for dependent groups and idempotency keys. */
import { describe, expect, test } from 'vitest';
import {
  type ChargeGroup,
  ChargePolicy,
  type CounterStore,
} from '../../src/limiter/counter-store.ts';
import {
  allOrNothingGroup,
  buildGroup,
  group,
  readGroup,
  readings,
  sendCharge,
  sendGroups,
  stopGroup,
} from './charges.ts';
import { HOSTILE_KEYS } from './hostile-keys.ts';

/** `uniqueKey` returns a key that no other test uses. */
export function dependentGroupsContract(
  store: () => CounterStore,
  uniqueKey: (rest?: string) => string,
): void {
  const read = (sent: ChargeGroup) => readGroup(store(), sent);

  describe('a STOP_WHEN_OVER group', () => {
    // Each row lists the counts, limits and hits of its counters, and then their readings.
    test.each([
      ['charges all that fit', [0, 4], [1, 5], [1, 1], ['0>1', '4>5']],
      ['charges only the exceeded limits', [5, 1], [5, 5], [1, 1], ['5>6', '1>1']],
      ['charges all if all are exceeded', [5, 7], [5, 5], [1, 2], ['5>6', '7>9']],
      ['only reads the other counters', [0, 5, 2], [5, 5, 5], [1, 1, 0], ['0>0', '5>6', '2>2']],
      ['a read above its limit blocks the others', [6, 1], [5, 5], [0, 1], ['6>6', '1>1']],
      ['a read at its limit blocks nothing', [5, 1], [5, 5], [0, 1], ['5>5', '1>2']],
    ])('%s', async (_, counts, limits, hits, expected) => {
      const charges = [];
      for (const [at, count] of counts.entries()) {
        const key = uniqueKey();
        if (count > 0) await sendCharge(store(), { key, hits: count });
        charges.push({ key, limit: limits[at] as number, hits: hits[at] as number });
      }
      expect(await read(stopGroup(...charges))).toEqual(expected);
    });

    test('applies a single charge even if it exceeds the limit', async () => {
      const key = uniqueKey();
      await sendCharge(store(), { key, hits: 10 });
      expect(await read(stopGroup({ key }))).toEqual(['10>11']);
    });

    test('is not stopped by a non-binding limit', async () => {
      const [a, b] = [uniqueKey(), uniqueKey()];
      await sendCharge(store(), { key: a, hits: 10 });
      const input = stopGroup({ key: a, isBinding: false }, { key: b });
      expect(await read(input)).toEqual(['10>11', '0>1']);
    });

    test('applies every refund, and a refund blocks nothing', async () => {
      const [a, b, c] = [uniqueKey(), uniqueKey(), uniqueKey()];
      await sendGroups(store(), [group({ key: a, hits: 20 }, { key: b, hits: 20 })]);
      const refund = { key: a, hits: 1, isRefund: true };
      expect(await read(stopGroup(refund, { key: c }))).toEqual(['20>19', '0>1']);
      expect(await read(stopGroup(refund, { key: b }, { key: c }))).toEqual([
        '19>18',
        '20>21',
        '1>1',
      ]);
    });

    test('decides by the counts before the group, even if it names a counter twice', async () => {
      const key = uniqueKey();
      const twice = stopGroup({ key, limit: 1 }, { key, limit: 1 });
      expect(await read(twice)).toEqual(['0>1', '1>2']);
    });
  });

  describe('an ALL_OR_NOTHING group', () => {
    test('charges all when all fit', async () => {
      const [a, b] = [uniqueKey(), uniqueKey()];
      expect(await read(allOrNothingGroup({ key: a }, { key: b, hits: 10 }))).toEqual([
        '0>1',
        '0>10',
      ]);
    });

    test('charges nothing if one charge does not fit, and reports that one as over', async () => {
      const [a, b] = [uniqueKey(), uniqueKey()];
      await sendCharge(store(), { key: b, hits: 10 });
      const input = allOrNothingGroup({ key: a }, { key: b, hits: 2 });
      expect(await read(input)).toEqual(['0>0', '10>12']);
      expect(await sendCharge(store(), { key: a, hits: 0 })).toBe('0>0');
      expect(await sendCharge(store(), { key: b, hits: 0 })).toBe('10>10');
    });

    test('does not apply a single charge that exceeds the limit', async () => {
      const key = uniqueKey();
      await sendCharge(store(), { key, hits: 10 });
      expect(await read(allOrNothingGroup({ key }))).toEqual(['10>11']);
      expect(await sendCharge(store(), { key, hits: 0 })).toBe('10>10');
    });

    test('is not rejected by a non-binding limit', async () => {
      const [a, b] = [uniqueKey(), uniqueKey()];
      await sendCharge(store(), { key: a, hits: 10 });
      const input = allOrNothingGroup({ key: a, isBinding: false }, { key: b });
      expect(await read(input)).toEqual(['10>11', '0>1']);
    });

    test('adds up the hits of a counter that it names twice', async () => {
      const key = uniqueKey();
      const twice = allOrNothingGroup({ key, limit: 1 }, { key, limit: 1 });
      expect(await read(twice)).toEqual(['0>0', '0>2']);
      expect(await sendCharge(store(), { key, hits: 0 })).toBe('0>0');
    });

    test('applies its refunds even if it is rejected', async () => {
      const [a, b] = [uniqueKey(), uniqueKey()];
      await sendCharge(store(), { key: a, hits: 5 });
      const input = allOrNothingGroup({ key: a, isRefund: true }, { key: b, limit: 0 });
      expect(await read(input)).toEqual(['5>4', '0>1']);
      expect(await sendCharge(store(), { key: b, hits: 0 })).toBe('0>0');
    });
  });

  describe('a request with an ID', () => {
    const withId = (requestId: string, ...input: Parameters<typeof group>) =>
      buildGroup(group(...input).charges, { requestId });

    test('is charged once, and a retry gets the first readings', async () => {
      const [a, b, id] = [uniqueKey(), uniqueKey(), uniqueKey('id')];
      const charges = [{ key: a, hits: 3 }, { key: b }];
      expect(await read(withId(id, ...charges))).toEqual(['0>3', '0>1']);
      await sendCharge(store(), { key: a });
      expect(await read(withId(id, ...charges))).toEqual(['0>3', '0>1']);
      expect(await sendCharge(store(), { key: a, hits: 0 })).toBe('4>4');
    });

    test('is charged once if it appears twice in a batch', async () => {
      const [key, id] = [uniqueKey(), uniqueKey('id')];
      const groups = await sendGroups(store(), [withId(id, { key }), withId(id, { key })]);
      expect(readings(groups)).toEqual([['0>1'], ['0>1']]);
    });

    test('is charged again with another ID or other counters', async () => {
      const [a, b, id] = [uniqueKey(), uniqueKey(), uniqueKey('id')];
      await sendGroups(store(), [withId(id, { key: a })]);
      expect(await read(withId(`${id}2`, { key: a }))).toEqual(['1>2']);
      expect(await read(withId(id, { key: b }))).toEqual(['0>1']);
    });

    test('applies a refund that reuses the ID of its charge once', async () => {
      const [key, id] = [uniqueKey(), uniqueKey('id')];
      const refund = () => withId(id, { key, hits: 2, isRefund: true });
      await sendGroups(store(), [withId(id, { key, hits: 3 })]);
      expect(readings(await sendGroups(store(), [refund(), refund()]))).toEqual([['3>1'], ['3>1']]);
      expect(await read(withId(id, { key, hits: 3 }))).toEqual(['0>3']);
      expect(await sendCharge(store(), { key, hits: 0 })).toBe('1>1');
    });

    test('remembers a rejection too', async () => {
      const [key, id] = [uniqueKey(), uniqueKey('id')];
      const input = () => ({ ...allOrNothingGroup({ key, limit: 0 }), requestId: id });
      expect(readings(await sendGroups(store(), [input(), input()]))).toEqual([['0>1'], ['0>1']]);
    });

    test('is rolled back once, after which a retry is charged again', async () => {
      const [a, b, id] = [uniqueKey(), uniqueKey(), uniqueKey('id')];
      const charges = [{ key: a, hits: 3 }, { key: b }];
      const rollback = () => ({
        ...withId(id, { key: a, hits: 3, isRefund: true }, { key: b, hits: 0, isRefund: true }),
        policy: ChargePolicy.ROLLBACK,
      });
      expect(await read(rollback())).toEqual(['0>0', '0>0']);
      await sendGroups(store(), [withId(id, ...charges)]);
      await sendCharge(store(), { key: a });
      expect(readings(await sendGroups(store(), [rollback(), rollback()]))).toEqual([
        ['4>1', '1>1'],
        ['1>1', '1>1'],
      ]);
      expect(await read(withId(id, ...charges))).toEqual(['1>4', '1>2']);
    });

    test.each(Object.entries(HOSTILE_KEYS))(
      'is charged once with an unusual ID: %s',
      async (_, rest) => {
        const [key, id] = [uniqueKey(), uniqueKey(rest)];
        await sendGroups(store(), [withId(id, { key })]);
        expect(await read(withId(id, { key }))).toEqual(['0>1']);
      },
    );
  });
}
