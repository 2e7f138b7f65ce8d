/** With a long REDIS_TIMEOUT, callers give up first. These tests check when that counts against the circuit breaker. */
import { expect, test } from 'vitest';
import { classifyOutcome } from '../../../src/counters/guarded/command-class.ts';
import { buildGroup, charge, sendGroup } from '../../contract/charges.ts';
import {
  type ManualClockFixture,
  startManualClockFixture,
  waitForCalls,
} from '../redis/fixture.ts';

const CALLER_TIMEOUT_MS = 20;

/** Redis replies to a patient caller after `replyMs`. Returns the outcome of a caller that gives up just before. */
async function delayReply(
  { server, store, clock }: ManualClockFixture,
  replyMs: number,
): Promise<string> {
  server.freeze();
  const patient = sendGroup(store, buildGroup([charge({ key: 'patient' })]));
  try {
    await waitForCalls(store, store.calls + 1);
    const deadlineMs = clock.now + replyMs;
    clock.now = deadlineMs - CALLER_TIMEOUT_MS;
    const impatient = sendGroup(store, buildGroup([charge({ key: 'impatient' })], { deadlineMs }));
    clock.now = deadlineMs;
    return classifyOutcome([await impatient]);
  } finally {
    server.thaw();
    expect((await patient).failure).toBeNull();
  }
}

test.each([
  [20, 269, 'ignored'],
  [20, 270, 'failure'],
  [300, 549, 'ignored'],
  [300, 550, 'failure'],
])(
  'after a round trip of %i ms, a deadline that is missed in a silence of %i ms has the outcome %s',
  async (roundTripMs, silenceMs, outcome) => {
    await using fixture = await startManualClockFixture({
      timeoutMs: 600_000,
      silenceMaxMs: 600_000,
    });
    await delayReply(fixture, roundTripMs);
    expect(await delayReply(fixture, silenceMs)).toBe(outcome);
  },
);
