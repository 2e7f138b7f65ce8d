/** Journal writers on a real Redis whose clock the test moves. */
import { onTestFinished, vi } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import { EPOCH_CALENDAR } from '../../../src/core/rules/window.ts';
import { MemoryCounterStore } from '../../../src/counters/memory/memory-counter-store.ts';
import { UsageJournal } from '../../../src/customers/usage/journal.ts';
import { JournalWriter } from '../../../src/customers/usage/journal-writer.ts';
import type { ChargeGroup, ChargeListener } from '../../../src/limiter/counter-store.ts';
import {
  chargeUsage,
  type UsageKind,
  UsagePeriod,
} from '../../../src/limiter/usage/usage-counters.ts';
import { connectRedis } from '../../support/redis/redis-access.ts';
import { closeAfterTest } from '../../support/runner/closing.ts';
import { parseTestSettings } from '../../support/settings.ts';
import { START, startClock, WITHOUT_TIME } from './clock.ts';

export const NOW = Date.parse(START);
export const HOUR_MS = 3_600_000;
export const KEY = 'p:weir:usage-journal';

/** The hour that begins at NOW. */
export function createPeriod(domain: string, isWildcard = false): UsagePeriod {
  const scope = `p:h${domain.length}:${domain},4:user=`;
  const window = EPOCH_CALENDAR.getWindow(Unit.HOUR);
  return new UsagePeriod({
    keyPrefix: 'p:',
    scope,
    window,
    start: NOW,
    keptPeriods: 1,
    isWildcard,
  });
}
export const [SHOP, BLOG] = [createPeriod('shop'), createPeriod('blog')];

export const toSettings = (port: number) =>
  parseTestSettings({ REDIS_URL: `127.0.0.1:${port}` }).redis!;

/** A writer whose counters are in memory. While `held` is an array, the store's replies collect in it. */
export function startWriter(port: number) {
  const memory = new MemoryCounterStore({ now: () => NOW, repeat: () => () => {} });
  const state = {
    isDown: false,
    isReplaying: false,
    hidesRetries: false,
    held: null as (() => void)[] | null,
  };
  const charge = (groups: readonly ChargeGroup[], listener: ChargeListener): void => {
    if (state.held !== null) return void state.held.push(() => memory.charge(groups, listener));
    // The memory store marks a group that it has skipped, which Redis does not.
    if (state.hidesRetries)
      return memory.charge(
        groups.map((group) => ({ ...group })),
        listener,
      );
    if (!state.isDown) return memory.charge(groups, listener);
    for (const { charges } of groups) for (const missed of charges) missed.degraded = 'unavailable';
    listener.onComplete(groups);
  };
  const options = { redis: toSettings(port), keyPrefix: 'p:', store: { charge } };
  const writer = closeAfterTest(
    new JournalWriter({ ...options, isReplaying: () => state.isReplaying }),
  );
  const record = (kind: UsageKind, hits: number, requestId = '', period = SHOP): void =>
    chargeUsage(writer, [period.createCharge(kind, 'ann', hits)], undefined, requestId);
  return { writer, memory, state, record };
}

export async function setUp() {
  const clock = await startClock(WITHOUT_TIME);
  const port = clock.redisPort as number;
  const journal = closeAfterTest(new UsageJournal(toSettings(port), 'p:'));
  // A listing would wait for a recent gap to close.
  const deadline = vi.spyOn(AbortSignal, 'timeout').mockReturnValue(AbortSignal.abort());
  onTestFinished(() => deadline.mockRestore());
  /** Summarizes the entries as `KIND FROM..TO HITS`, in seconds after NOW. Omits the note of every new installation. */
  const read = async (afterMs = 0): Promise<string[]> =>
    (await journal.read(NOW + afterMs))
      .filter(({ kind }) => kind !== 'partial_period')
      .map(
        ({ kind, from, to, hits }) =>
          `${kind} ${(from - NOW) / 1000}..${(to - NOW) / 1000} ${hits}`,
      )
      .toSorted();
  const moveTo = (afterMs: number) => clock.moveTo(new Date(NOW + afterMs).toISOString());
  return { ...startWriter(port), port, redis: connectRedis(port), journal, deadline, read, moveTo };
}
