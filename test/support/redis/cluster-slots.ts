/** Finds the owners of Redis Cluster slots, and migrates slots in steps that a test can pause. */
import type { RedisNode } from './redis-node.ts';

export const SLOTS = 16_384;
/** The batch is small so that a slot stays half migrated for a while. */
const MIGRATE_KEYS = 10;
/** Below the command timeout of RedisNode. */
const MIGRATE_MS_MAX = 1800;
/** Enough for a slot with 100,000 keys. */
const BATCHES_MAX = 10_000;

/** The phases are: both nodes have marked the slot, some keys have moved, and all keys have moved. */
export interface MoveStep {
  readonly slot: number;
  readonly phase: 'marked' | 'moving' | 'emptied';
  readonly keysMoved: number;
}

export interface Move {
  readonly from: RedisNode;
  readonly to: RedisNode;
  /** The other primaries, which are notified of the new owner immediately. */
  readonly others: readonly RedisNode[];
  /** The migration pauses until the returned promise resolves. */
  readonly onStep?: ((step: MoveStep) => Promise<void> | void) | undefined;
}

/** Rejects if a node returns an error, which leaves the slot half migrated. */
export async function moveSlot(slot: number, { from, to, others, onStep }: Move): Promise<void> {
  const [fromId, toId] = await Promise.all([from, to].map((node) => node.text('CLUSTER', 'MYID')));
  await to.call('CLUSTER', 'SETSLOT', slot, 'IMPORTING', fromId as string);
  await from.call('CLUSTER', 'SETSLOT', slot, 'MIGRATING', toId as string);
  await onStep?.({ slot, phase: 'marked', keysMoved: 0 });
  let keysMoved = 0;
  for (let batch = 0; batch < BATCHES_MAX; batch += 1) {
    const keys = await from.callBytes('CLUSTER', 'GETKEYSINSLOT', slot, MIGRATE_KEYS);
    if (!Array.isArray(keys) || keys.length === 0) break;
    const target = ['127.0.0.1', to.port, '', 0, MIGRATE_MS_MAX, 'KEYS'] as const;
    await from.callBytes('MIGRATE', ...target, ...(keys as Buffer[]));
    keysMoved += keys.length;
    await onStep?.({ slot, phase: 'moving', keysMoved });
  }
  await onStep?.({ slot, phase: 'emptied', keysMoved });
  // The new owner is updated first. In the other order, a lost command would leave the slot without an owner.
  for (const node of [to, from])
    await node.call('CLUSTER', 'SETSLOT', slot, 'NODE', toId as string);
  // A node that does not respond learns of the change through gossip.
  const notify = (node: RedisNode) => node.call('CLUSTER', 'SETSLOT', slot, 'NODE', toId as string);
  await Promise.allSettled(others.map(notify));
}

/** Returns the owner of each slot, or null if no responsive node claims the slot. */
export async function findSlotOwners(nodes: readonly RedisNode[]): Promise<(RedisNode | null)[]> {
  const claims = await Promise.all(nodes.map(readClaim));
  const owners = Array.from<RedisNode | null>({ length: SLOTS }).fill(null);
  // As in Redis, the higher epoch wins. A resumed primary may not know yet that it was replaced.
  for (const { node, ranges } of claims.toSorted((a, b) => a.epoch - b.epoch)) {
    for (const [first, last] of ranges) owners.fill(node, first, last + 1);
  }
  return owners;
}

interface Claim {
  readonly node: RedisNode;
  readonly epoch: number;
  readonly ranges: readonly (readonly [first: number, last: number])[];
}

/** Parses the node's own line of CLUSTER NODES: `… epoch link-state slot first-last …`. */
async function readClaim(node: RedisNode): Promise<Claim> {
  const text = await node.text('CLUSTER', 'NODES').catch(() => '');
  const columns = text
    .split('\n')
    .map((line) => line.split(' '))
    .find(([, , flags = '']) => flags.includes('myself') && flags.includes('master'));
  if (columns === undefined) return { node, epoch: 0, ranges: [] };
  // Skips `[slot->-id]` entries, because a migrating slot is also listed in its range.
  const ranges = columns.slice(8).filter((column) => /^\d/.test(column));
  return {
    node,
    epoch: Number(columns[6]),
    ranges: ranges.map((range) => {
      const [first, last = first] = range.split('-').map(Number);
      return [first as number, last as number];
    }),
  };
}
