/** Monitors that ask each other directly, on a fake clock. cut-off.test.ts has real replicas. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { HealthState } from '../../../src/protocol/handlers/health-state.ts';
import { CutOffMonitor } from '../../../src/service/stores/cut-off-monitor.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** Each letter is a replica. */
function createFleet(names: string) {
  const costs = { questions: 0, writes: 0 };
  /** `list` are the replicas that lack the server with the heartbeats, and `shard` those that lack another one. */
  let faults = { list: '', shard: '' };
  const replicas = Array.from(names, (name) => {
    const health = new HealthState({ needsRules: false, hasRules: true, store: true });
    const monitor: CutOffMonitor = new CutOffMonitor({
      name,
      health,
      countReplicas: () => names.length,
      writeEverywhere: async () => {
        costs.writes += 1;
        return !(faults.list + faults.shard).includes(name);
      },
      siblings: {
        findWitnesses: async (question) => {
          costs.questions += 1;
          const others = replicas.filter((other) => other.name !== name);
          const witnesses = others.filter((other) => other.monitor.answer(question)).length;
          return { others: others.length, witnesses };
        },
      },
    });
    monitor.recordHeartbeat(1000);
    return { name, health, monitor };
  });
  /** Returns the replicas that failed gRPC health at the end of each second. */
  const run = async (seconds: number, next: Partial<typeof faults> = {}): Promise<string[]> => {
    faults = { list: '', shard: '', ...next };
    const failing: string[] = [];
    for (let second = 0; second < seconds; second += 1) {
      await vi.advanceTimersByTimeAsync(1000);
      for (const { name, health, monitor } of replicas)
        if (!faults.list.includes(name) && !health.isDraining) monitor.recordHeartbeat(1000);
      failing.push(replicas.flatMap(({ name, health }) => (health.isServing ? [] : name)).join(''));
    }
    return failing;
  };
  const listProblems = () => replicas.map(({ monitor }) => monitor.listProblems()[0]?.text);
  return { replicas, costs, run, listProblems };
}

test('a healthy fleet asks and writes nothing', async () => {
  const { run, costs } = createFleet('abc');
  await run(60);
  expect(costs).toEqual({ questions: 0, writes: 0 });
});

test('a replica that alone loses Redis fails only gRPC health after 6 s, until its next heartbeat, each time', async () => {
  const { run, replicas, listProblems } = createFleet('abc');
  for (const [index, name] of ['a', 'c', 'a'].entries()) {
    expect(await run(7, { list: name }), `fault ${index}`).toEqual([
      '',
      '',
      '',
      '',
      '',
      name,
      name,
    ]);
    expect(replicas.every(({ health }) => health.isReady && health.isHealthy)).toBe(true);
    expect(listProblems()).toEqual(replicas.map(() => expect.stringContaining(`not for ${name},`)));
    expect(await run(5)).toEqual(['', '', '', '', '']);
    expect(listProblems()).toEqual([undefined, undefined, undefined]);
  }
});

test.each([
  ['a whole outage', 'abc', { list: 'abc' }],
  ['the outage of one shard', 'abc', { shard: 'abc' }],
  ['a fault of two replicas of three', 'abc', { list: 'ab' }],
  ['a fault of three replicas of five', 'abcde', { list: 'abc' }],
  ['a fault in which each replica lacks another shard', 'ab', { list: 'a', shard: 'b' }],
  ['the outage of a single replica', 'a', { list: 'a' }],
])('all replicas stay healthy in %s', async (_, names, faults) => {
  const { run, listProblems } = createFleet(names);
  expect((await run(30, faults)).join('')).toBe('');
  expect(listProblems().filter(Boolean)).toEqual([]);
});

test('a replica is healthy again once the outage reaches a witness', async () => {
  const { run } = createFleet('abc');
  await run(10, { list: 'a' });
  expect(await run(3, { list: 'ab' })).toEqual(['a', '', '']);
});

test('a replica that reconnects 3 s after the others stays healthy', async () => {
  const { run } = createFleet('abc');
  await run(10, { list: 'abc' });
  expect([...(await run(3, { list: 'a' })), ...(await run(3))].join('')).toBe('');
});

test('a draining replica, which sends no heartbeats, is not reported', async () => {
  const { run, replicas, listProblems } = createFleet('abc');
  replicas[0]!.health.startDraining();
  await run(30);
  expect(listProblems()).toEqual([undefined, undefined, undefined]);
});
