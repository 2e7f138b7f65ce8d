/** Unresolved outcomes are queried even if there is no traffic. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import type { ChargeOutcome } from '../../../src/limiter/counter-store.ts';
import { group, sendGroups } from '../../contract/charges.ts';
import { createGuard } from './create-guard.ts';
import { FailingStore } from './failing-store.ts';

beforeEach(() => void vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] }));
afterEach(() => void vi.useRealTimers());

test.each(['applied', 'unknown'] as const)(
  'polls the store until the outcome is %s',
  async (outcome) => {
    const now = () => 0;
    const inner = new FailingStore(now);
    const guard = createGuard(inner, now);
    let reportOutcome: (outcome: ChargeOutcome) => void = () => {};
    inner.failure = {
      code: 'unavailable',
      text: 'lost',
      outcome: { onKnown: (listener) => void (reportOutcome = listener) },
    };
    await sendGroups(guard, [group({ key: 'k', unit: Unit.HOUR, failureMode: 'local' })]);
    inner.failure = null;
    expect(guard.replay.entries).toBe(1);
    const calls = inner.calls;
    vi.advanceTimersByTime(1000);
    expect(inner.calls).toBe(calls + 2);
    const read = group({ key: 'k', unit: Unit.HOUR, hits: 0 });
    await sendGroups(inner.memory, [read]);
    expect(read.charges[0]?.after).toBe(0);
    reportOutcome(outcome);
    expect(guard.replay.entries).toBe(0);
    vi.advanceTimersByTime(500);
    expect([inner.calls, vi.getTimerCount()]).toEqual([calls + 2, 0]);
  },
);
