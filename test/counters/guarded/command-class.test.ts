import { expect, test } from 'vitest';
import {
  classifyCommand,
  classifyMultiServerOutcome,
  classifyOutcome,
} from '../../../src/counters/guarded/command-class.ts';
import type {
  ChargeGroup,
  StoreFailure,
  StoreFailureCode,
} from '../../../src/limiter/counter-store.ts';
import { group } from '../../contract/charges.ts';

/** Creates one group per failure code. Null means success. */
function createGroups(...codes: (StoreFailureCode | null)[]): ChargeGroup[] {
  return codes.map((code) => ({
    ...group({ key: 'a' }, { key: 'b' }),
    failure: code === null ? null : { code, text: '' },
  }));
}

/** Creates a group of two charges, of which `failed` have failed. */
function createPartlyFailed(failed: number): ChargeGroup {
  const base = group({ key: 'a' }, { key: 'b' });
  const failure = { code: 'timeout', text: '' } as const;
  const part = { ...base, charges: base.charges.slice(0, failed), failure };
  return { ...base, failure: { ...failure, parts: [part] } };
}

function createCallerTimeout(): ChargeGroup {
  const failure = { code: 'timeout', text: '', isCallerDeadline: true } as const;
  const base = group({ key: 'a' }, { key: 'b' });
  return { ...base, failure: { ...failure, parts: [{ ...base, failure }] } };
}

const cases: [string, ChargeGroup[], string][] = [
  ['an empty call', [], 'ignored'],
  ['all were served', createGroups(null, null), 'success'],
  ['one was served', createGroups('unavailable', null), 'success'],
  ['part of one was served', [...createGroups('timeout'), createPartlyFailed(1)], 'success'],
  ['no part was served', [createPartlyFailed(2)], 'failure'],
  ['one got an error reply', createGroups('timeout', 'refused'), 'success'],
  ['all breakers were open', createGroups('breaker', 'breaker'), 'failure'],
  ['all failed', createGroups('unavailable', 'timeout'), 'failure'],
  ['the local queue was full', createGroups('overloaded'), 'ignored'],
  ['the deadline was too short', [createCallerTimeout()], 'ignored'],
];
test.each(cases)('classifies a multi-server call: %s', (_, groups, outcome) => {
  expect(classifyMultiServerOutcome(groups)).toBe(outcome);
});

test.each<[Omit<StoreFailure, 'text'>, string]>([
  [{ code: 'refused' }, 'success'],
  [{ code: 'timeout', isSingleServer: true }, 'success'],
  [{ code: 'timeout' }, 'failure'],
  [{ code: 'unavailable' }, 'failure'],
  [{ code: 'timeout', isCallerDeadline: true }, 'ignored'],
  [{ code: 'unavailable', isTransient: true }, 'ignored'],
  [{ code: 'overloaded' }, 'ignored'],
  [{ code: 'breaker' }, 'ignored'],
])('a call to one address with %j among served groups counts as %s', (fields, outcome) => {
  const served = group({ key: 'a' });
  expect(classifyOutcome([served, { ...served, failure: { ...fields, text: '' } }, served])).toBe(
    outcome,
  );
});

test.each([
  [[0, 0], 'peek'],
  [[0, 1, 0], 'check'],
  [[1, -1, 1], 'refund'],
])('a call with the hits %j is a %s', (amounts, name) => {
  const groups = amounts.map((hits) =>
    group({ key: 'a', hits: Math.abs(hits), isRefund: hits < 0 }),
  );
  expect(classifyCommand(groups)).toBe(name);
});
