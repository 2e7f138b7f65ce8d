/** All-or-nothing groups during an outage. */
import { expect, test } from 'vitest';
import { Unit } from '../../../src/core/rules/unit.ts';
import {
  allOrNothingGroup,
  readings,
  sendGroups,
  type TestCharge,
} from '../../contract/charges.ts';
import { createGuard } from './create-guard.ts';
import { FailingStore } from './failing-store.ts';

const NOW = 100 * 3_600_000;
const LOCAL = { unit: Unit.HOUR, failureMode: 'local' } as const;

function createFixture() {
  const inner = new FailingStore(() => NOW);
  inner.failure = { code: 'unavailable', text: 'gone' };
  const guard = createGuard(inner, () => NOW);
  const send = async (...fields: TestCharge[]): Promise<readonly string[]> =>
    readings(await sendGroups(guard, [allOrNothingGroup(...fields)]))[0] as readonly string[];
  return { guard, askWhole: send };
}

test('does not replay the charges of a rejected group', async () => {
  const { guard, askWhole: send } = createFixture();
  const over = { ...LOCAL, key: 'over', limit: 0 };
  expect(await send({ ...LOCAL, key: 'a' }, over)).toEqual(['0>0', '0>1']);
  expect(guard.replay.entries).toBe(0);
  expect(await send({ ...LOCAL, key: 'a' })).toEqual(['0>1']);
  expect(guard.replay.entries).toBe(1);
});

test.each([
  ['rejects the request prevents local charges', {}, '0>0'],
  ['is not binding allows local charges', { isBinding: false }, '0>1'],
  ['is a refund allows local charges', { isRefund: true }, '0>1'],
])('a charge in mode closed that %s', async (_name, fields, expected) => {
  const { askWhole: send } = createFixture();
  const closed = { ...LOCAL, key: 'closed', failureMode: 'closed', ...fields } as const;
  expect((await send({ ...LOCAL, key: 'a' }, closed))[0]).toBe(expected);
});

test('applies local refunds beside a charge in mode closed', async () => {
  const { askWhole: send } = createFixture();
  await send({ ...LOCAL, key: 'a', hits: 5 });
  const closed = { ...LOCAL, key: 'closed', failureMode: 'closed' } as const;
  const refund = { ...LOCAL, key: 'a', hits: 2, isRefund: true };
  expect((await send(refund, closed))[0]).toBe('5>3');
});
