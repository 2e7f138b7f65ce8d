/** Checks the transcript of messages that a rollout sends to workers. */
import { expect, test } from 'vitest';
import { NO_RULES, type RetainedRuleSet } from '../../../src/service/workers/retained-rules.ts';
import { type RuleReceiver, RuleRollout } from '../../../src/service/workers/rule-rollout.ts';

const createRuleSet = (version: number): RetainedRuleSet => ({ ...NO_RULES, version });

/** Starts with the workers `a` and `b`, of which `joined` have joined. */
function setUp(joined: number, timeoutMs = 60_000) {
  const lines: string[] = [];
  const onCommitted = (version: number, late: number): void =>
    void lines.push(`committed ${version}${late > 0 ? `, ${late} late` : ''}`);
  const createWorker = (name: string): RuleReceiver => ({
    sendRules: ({ version }) => lines.push(`${name}: rules ${version}`),
    commit: (version) => lines.push(`${name}: commit ${version}`),
    markInitialized: () => lines.push(`${name}: loaded`),
  });
  const rollout = new RuleRollout({ onCommitted, timeoutMs });
  const [a, b] = [createWorker('a'), createWorker('b')];
  for (const worker of [a, b].slice(0, joined)) rollout.join(worker);
  return { rollout, a, b, lines, takeLines: () => lines.splice(0) };
}

test('sends rules that were loaded earlier to a worker that joins', () => {
  const { rollout, a, takeLines } = setUp(0);
  rollout.offer(createRuleSet(1));
  expect(takeLines()).toEqual(['committed 1']);
  rollout.join(a);
  expect(takeLines()).toEqual(['a: rules 1']);
  rollout.markReady(a, 1);
  expect(takeLines()).toEqual(['a: commit 1']);
});

test('commits version 0 if no valid limits were loaded', () => {
  const { rollout, a, takeLines } = setUp(1);
  rollout.markReady(a, 0);
  expect(takeLines()).toEqual(['a: rules 0', 'a: commit 0']);
});

test('signals the end of the initial load only after the commit', () => {
  const { rollout, a, b, takeLines } = setUp(1);
  rollout.offer(createRuleSet(1));
  rollout.markInitialized();
  expect(takeLines()).toEqual(['a: rules 0', 'a: rules 1']);
  rollout.markReady(a, 1);
  expect(takeLines()).toEqual(['a: commit 1', 'a: loaded', 'committed 1']);
  rollout.join(b);
  rollout.markReady(b, 1);
  expect(takeLines()).toEqual(['b: rules 1', 'b: commit 1', 'b: loaded']);
});

test('signals the end of an initial load that found no limits', () => {
  const { rollout, a, takeLines } = setUp(1);
  rollout.markReady(a, 0);
  takeLines();
  rollout.markInitialized();
  expect(takeLines()).toEqual(['a: loaded']);
});

test('commits a new set when the last worker is ready', () => {
  const { rollout, a, b, takeLines } = setUp(2);
  takeLines();
  rollout.offer(createRuleSet(1));
  expect(takeLines()).toEqual(['a: rules 1', 'b: rules 1']);
  rollout.markReady(a, 1);
  expect(takeLines()).toEqual([]);
  rollout.markReady(b, 1);
  expect(takeLines()).toEqual(['a: commit 1', 'b: commit 1', 'committed 1']);
});

test('does not wait for a worker that exits', () => {
  const { rollout, a, b, takeLines } = setUp(2);
  rollout.offer(createRuleSet(1));
  rollout.markReady(a, 1);
  takeLines();
  rollout.leave(b);
  expect(takeLines()).toEqual(['a: commit 1', 'committed 1']);
});

test('keeps only the newest set that arrives during a rollout', () => {
  const { rollout, a, takeLines } = setUp(1);
  rollout.offer(createRuleSet(1));
  rollout.offer(createRuleSet(2));
  rollout.offer(createRuleSet(3));
  takeLines();
  rollout.markReady(a, 1);
  expect(takeLines()).toEqual(['a: commit 1', 'committed 1', 'a: rules 3']);
  rollout.markReady(a, 3);
  expect(takeLines()).toEqual(['a: commit 3', 'committed 3']);
});

test('does not commit an outdated version', () => {
  const { rollout, a, takeLines } = setUp(1);
  rollout.offer(createRuleSet(1));
  takeLines();
  rollout.markReady(a, 0);
  expect(takeLines()).toEqual([]);
  rollout.close();
});

test('commits without a late worker, which follows when it is ready', async () => {
  const { rollout, a, b, lines, takeLines } = setUp(2, 5);
  rollout.offer(createRuleSet(1));
  rollout.markReady(a, 1);
  await expect.poll(() => lines).toContain('committed 1, 1 late');
  expect(takeLines().slice(-2)).toEqual(['a: commit 1', 'committed 1, 1 late']);
  rollout.markReady(b, 1);
  expect(takeLines()).toEqual(['b: commit 1']);
});
