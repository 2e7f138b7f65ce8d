/**
 * Replicas read the keys `weir:limits…` that the pods before them have left. stored-limits.json has what 0.7.0 stores after
 * one edit, and must never be regenerated.
 */
// @module-tag slow
import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { connect } from '../../customers/store/connect.ts';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { startReplica } from '../../support/replica-pair.ts';

const { limits, keys } = JSON.parse(
  readFileSync(new URL('./stored-limits.json', import.meta.url), 'utf8'),
) as { limits: string; keys: Record<string, string> };

async function startOnStoredKeys(text: string) {
  const { port } = await startOwnRedis();
  const { redis } = connect(port);
  // Edits expire after a week.
  for (const [key, value] of Object.entries(keys))
    await redis.set(key, value.replaceAll(/(?<="(?:atMs|renewedMs)":)\d+/g, String(Date.now())));
  const replica = await startReplica(text, { redisPort: port });
  const readDiffs = async () =>
    (await replica.weir('history')).map(String).filter((line) => line.startsWith('  '));
  return { ...replica, readDiffs };
}

test('a pod with the stored limits knows their last edit, and records no other', async () => {
  const { metrics, readDiffs, send } = await startOnStoredKeys(limits);
  await send('site=all');
  await expect
    .poll(metrics, { interval: 500 })
    .toMatch(
      /^weir_rule_change_timestamp_seconds.*went from 100\/second to 100\/hour.*360000\/hour/m,
    );
  expect(await readDiffs()).toEqual([]);
});

test('a pod with other limits records only what differs from the stored ones', async () => {
  const { readDiffs } = await startOnStoredKeys(limits.replace('unit: hour', 'unit: minute'));
  await expect
    .poll(readDiffs)
    .toEqual([expect.stringContaining('site=all: 100/minute (was 100/hour), 60 times higher')]);
});
