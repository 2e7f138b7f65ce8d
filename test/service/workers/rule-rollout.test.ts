/** Checks the transcript of messages that a rollout sends to workers. */
import { expect, test } from 'vitest';
import { NO_RULES, type RetainedRuleSet } from '../../../src/service/workers/retained-rules.ts';
import { type RuleReceiver, RuleRollout } from '../../../src/service/workers/rule-rollout.ts';

const createRuleSet = (version: number): RetainedRuleSet => ({ ...NO_RULES, version });

interface Fixture {
  readonly rollout: RuleRollout;
  readonly worker: (name: string) => RuleReceiver;
  /** Returns and clears the transcript. */
  readonly takeLines: () => string[];
}

function setUp(timeoutMs = 60_000): Fixture {
  const lines: string[] = [];
  const onCommitted = (version: number, late: number): void =>
    void lines.push(`committed ${version}${late > 0 ? `, ${late} late` : ''}`);
  return {
    rollout: new RuleRollout({ onCommitted, timeoutMs }),
    worker: (name) => ({
      sendRules: ({ version }) => lines.push(`${name}: rules ${version}`),
      commit: (version) => lines.push(`${name}: commit ${version}`),
      markInitialized: () => lines.push(`${name}: loaded`),
    }),
    takeLines: () => lines.splice(0),
  };
}

test('sends rules that were loaded earlier to a worker that joins', () => {
  const { rollout, worker, takeLines } = setUp();
  rollout.offer(createRuleSet(1));
  expect(takeLines()).toEqual(['committed 1']);
  const a = worker('a');
  rollout.join(a);
  expect(takeLines()).toEqual(['a: rules 1']);
  rollout.markReady(a, 1);
  expect(takeLines()).toEqual(['a: commit 1']);
});

test('commits version 0 if no valid limits were loaded', () => {
  const { rollout, worker, takeLines } = setUp();
  const a = worker('a');
  rollout.join(a);
  rollout.markReady(a, 0);
  expect(takeLines()).toEqual(['a: rules 0', 'a: commit 0']);
});

test('signals the end of the initial load only after the commit', () => {
  const { rollout, worker, takeLines } = setUp();
  const [a, b] = [worker('a'), worker('b')];
  rollout.join(a);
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
  const { rollout, worker, takeLines } = setUp();
  const a = worker('a');
  rollout.join(a);
  rollout.markReady(a, 0);
  takeLines();
  rollout.markInitialized();
  expect(takeLines()).toEqual(['a: loaded']);
});

test('commits a new set when the last worker is ready', () => {
  const { rollout, worker, takeLines } = setUp();
  const [a, b] = [worker('a'), worker('b')];
  rollout.join(a);
  rollout.join(b);
  takeLines();
  rollout.offer(createRuleSet(1));
  expect(takeLines()).toEqual(['a: rules 1', 'b: rules 1']);
  rollout.markReady(a, 1);
  expect(takeLines()).toEqual([]);
  rollout.markReady(b, 1);
  expect(takeLines()).toEqual(['a: commit 1', 'b: commit 1', 'committed 1']);
});

test('does not wait for a worker that exits', () => {
  const { rollout, worker, takeLines } = setUp();
  const [a, b] = [worker('a'), worker('b')];
  rollout.join(a);
  rollout.join(b);
  rollout.offer(createRuleSet(1));
  rollout.markReady(a, 1);
  takeLines();
  rollout.leave(b);
  expect(takeLines()).toEqual(['a: commit 1', 'committed 1']);
});

test('keeps only the newest set that arrives during a rollout', () => {
  const { rollout, worker, takeLines } = setUp();
  const a = worker('a');
  rollout.join(a);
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
  const { rollout, worker, takeLines } = setUp();
  const a = worker('a');
  rollout.join(a);
  rollout.offer(createRuleSet(1));
  takeLines();
  rollout.markReady(a, 0);
  expect(takeLines()).toEqual([]);
  rollout.close();
});

test('commits without a late worker, which follows when it is ready', async () => {
  const { rollout, worker, takeLines } = setUp(5);
  const [a, b] = [worker('a'), worker('b')];
  rollout.join(a);
  rollout.join(b);
  rollout.offer(createRuleSet(1));
  rollout.markReady(a, 1);
  const lines: string[] = [];
  await expect
    .poll(() => {
      lines.push(...takeLines());
      return lines;
    })
    .toContain('committed 1, 1 late');
  expect(lines.slice(-2)).toEqual(['a: commit 1', 'committed 1, 1 late']);
  rollout.markReady(b, 1);
  expect(takeLines()).toEqual(['b: commit 1']);
});
