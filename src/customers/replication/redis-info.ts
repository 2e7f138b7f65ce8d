import { hasReplyError } from './replication-health.ts';

/** Returns the numeric fields of one section of INFO. Returns no fields if Redis denies the command. */
export async function readRedisInfo(
  redis: { call(command: string, args: readonly string[]): Promise<unknown> },
  section: 'memory' | 'stats' | 'persistence',
): Promise<ReadonlyMap<string, number>> {
  const text = await redis.call('INFO', [section]).catch((error: unknown) => {
    if (!hasReplyError(error)) throw error;
  });
  const lines = [...String(text).matchAll(/^(\w+):(\d+)\r?$/gm)];
  return new Map(lines.map(([, name = '', value]) => [name, Number(value)]));
}
