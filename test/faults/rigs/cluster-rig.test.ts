/** Tests the Redis Cluster rig: failovers and stepwise slot migration. */
import { expect, test } from 'vitest';
import { until } from '../../support/child.ts';
import { type ClusterRig, startClusterRig } from '../../support/redis/cluster-rig.ts';
import type { MoveStep } from '../../support/redis/cluster-slots.ts';
import type { RedisNode } from '../../support/redis/redis-node.ts';

/** The slot of `k` and of every key that contains `{k}`. */
const SLOT = 7629;

type Fault = (rig: ClusterRig, primary: RedisNode) => Promise<void> | void;
const faults: [string, Fault][] = [
  ['a killed primary', (rig, primary) => rig.killPrimary(primary)],
  ['a frozen primary', (rig, primary) => rig.freezePrimary(primary)],
  ['a planned failover', (rig, primary) => rig.failover(rig.getPartner(primary))],
];

test.each(faults)('promotes a replica with the data after %s', async (_name, cause) => {
  let pids: number[] = [];
  {
    await using rig = await startClusterRig();
    pids = rig.nodes().map(({ pid }) => pid);
    const before = await rig.findOwner(SLOT);
    const primaries = (await rig.primaries()).map(({ name }) => name);
    expect(primaries).toEqual(['node-0', 'node-1', 'node-2']);
    await before.call('SET', 'k', 'v');
    await before.call('WAIT', 1, 1000);
    const sinceMs = performance.now();
    await cause(rig, before);
    const { node, atMs } = await rig.waitForPromotion(before);
    expect(node).toBe(rig.getPartner(before));
    expect(atMs).toBeGreaterThan(sinceMs);
    expect(await node.text('GET', 'k')).toBe('v');
    await until(
      () => rig.findOwner(SLOT).catch(() => null),
      (owner) => owner === node,
    );
    rig.thaw();
  }
  for (const pid of pids) expect(() => process.kill(pid, 0)).toThrow('ESRCH');
});

test('migrates a slot in steps and redirects with ASK and MOVED in between', async () => {
  await using rig = await startClusterRig();
  const from = await rig.findOwner(SLOT);
  const to = rig.nodes().find((node) => node !== from) as RedisNode;
  for (let i = 0; i < 25; i += 1) await from.call('SET', `{k}${i}`, i);
  const steps: MoveStep[] = [];
  const onStep = async (step: MoveStep): Promise<void> => {
    steps.push(step);
    if (step.keysMoved !== 10) return;
    const replies = await Promise.all(
      Array.from({ length: 25 }, (_, i) => from.text('GET', `{k}${i}`).catch(String)),
    );
    const redirected = replies.filter((reply) => reply.includes(`ASK ${SLOT} ${to.address}`));
    expect(redirected).toHaveLength(10);
    expect(await to.text('GET', 'k').catch(String)).toContain(`MOVED ${SLOT} ${from.address}`);
  };
  await rig.reshard([SLOT], { from, to, onStep });
  expect(steps.map(({ phase, keysMoved }) => `${phase} ${keysMoved}`)).toEqual([
    'marked 0',
    'moving 10',
    'moving 20',
    'moving 25',
    'emptied 25',
  ]);
  expect(await rig.findOwner(SLOT)).toBe(to);
  expect(await to.text('GET', '{k}24')).toBe('24');
  expect(await from.text('GET', 'k').catch(String)).toContain(`MOVED ${SLOT} ${to.address}`);
});
