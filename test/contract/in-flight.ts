/** The CounterStore contract for concurrency limits. */
import { expect, test } from 'vitest';
import { createConcurrencyWindow } from '../../src/core/rules/window.ts';
import type { CounterStore } from '../../src/limiter/counter-store.ts';
import { formatReading, settleCharge } from './charges.ts';

/** `uniqueKey` returns a key that no other test uses. */
export function inFlightContract(store: () => CounterStore, uniqueKey: () => string): void {
  test('gives a request a slot, and releases only that slot', async () => {
    const counter = { key: uniqueKey(), window: createConcurrencyWindow(20_000, 2), limit: 2 };
    const send = (fields: object = {}) => settleCharge(store(), { ...counter, ...fields });
    const first = await send();
    expect([first, await send(), await send()].map(formatReading)).toEqual(['0>1', '1>2', '2>3']);
    const slot = first.slot as number;
    expect(formatReading(await send({ isRefund: true, slot: slot - 100 }))).toBe('2>2');
    expect(formatReading(await send({ isRefund: true, slot }))).toBe('2>1');
    expect([formatReading(await send()), formatReading(await send())]).toEqual(['1>2', '2>3']);
  });
}
