/** The CounterStore contract for concurrency limits. */
import { expect, test } from 'vitest';
import { createConcurrencyWindow } from '../../src/core/rules/window.ts';
import type { Charge, CounterStore } from '../../src/limiter/counter-store.ts';
import { group, sendGroups } from './charges.ts';

/** `uniqueKey` returns a key that no other test uses. */
export function inFlightContract(store: () => CounterStore, uniqueKey: () => string): void {
  test('gives a request a slot, and releases only that slot', async () => {
    const counter = { key: uniqueKey(), window: createConcurrencyWindow(20_000, 2), limit: 2 };
    const send = async (fields: object = {}): Promise<Charge> => {
      const [settled] = await sendGroups(store(), [group({ ...counter, ...fields })]);
      return settled?.charges[0] as Charge;
    };
    const formatReading = ({ before, after }: Charge): string => `${before}>${after}`;
    const first = await send();
    expect([
      formatReading(first),
      formatReading(await send()),
      formatReading(await send()),
    ]).toEqual(['0>1', '1>2', '2>3']);
    const slot = first.slot as number;
    expect(formatReading(await send({ isRefund: true, slot: slot - 100 }))).toBe('2>2');
    expect(formatReading(await send({ isRefund: true, slot }))).toBe('2>1');
    expect([formatReading(await send()), formatReading(await send())]).toEqual(['1>2', '2>3']);
  });
}
