/** Tests the Redis Cluster rig: stepwise slot migration. */
import { expect, test } from 'vitest';
import { startClusterRig } from '../../support/redis/cluster-rig.ts';
import type { MoveStep } from '../../support/redis/cluster-slots.ts';
import type { RedisNode } from '../../support/redis/redis-node.ts';

/** The slot of `k` and of every key that contains `{k}`. */
const SLOT = 7629;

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
