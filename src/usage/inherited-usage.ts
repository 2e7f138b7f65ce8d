/** Finds the usage that releases without a journal have recorded. Any such usage tells an upgrade from an empty Redis. */
import { OperationError } from '../core/operation-error.ts';
import { createWitnesses, formatUsageScope, SUMMED_KINDS } from '../limiter/usage-counters.ts';
import { wallNow } from '../runtime/clocks.ts';
import type { RedisSettings } from '../settings/settings.ts';
import { toAddress } from './counter-source.ts';
import { addRecord, type Records } from './journal.ts';
import { RedisSource } from './redis-source.ts';
import { parseCounterKey, parseWindowId } from './usage-keys.ts';

/** Bounds the memory of the scan. Further counters are left out of the totals. */
const KEYS_MAX = 200_000;

/**
 * Returns a lower bound of each period's total. The scan ends when a witness appears, because the counters may then have
 * hits that a process will report itself.
 */
export async function sumInheritedUsage(
  redis: RedisSettings,
  keyPrefix: string,
  signal: AbortSignal,
): Promise<Records> {
  const source = new RedisSource(redis, keyPrefix);
  const witnesses = createWitnesses(keyPrefix, wallNow()).map(({ key }) =>
    toAddress({ key, isShortened: false }),
  );
  const totals: Records = new Map();
  const prefixes = [...SUMMED_KINDS].map((kind) => `${keyPrefix}usage,${kind},`);
  // SCAN can return a key twice.
  const seen = new Set<string>();
  const accepts = (key: string): boolean =>
    prefixes.some((prefix) => key.startsWith(prefix)) && seen.size < seen.add(key).size;
  let cursor = '';
  try {
    do {
      const page = await source.scan(prefixes, cursor, { infix: '', accepts });
      const counts = await source.read(page.keys.map(toAddress));
      if ((await source.read(witnesses)).some((count) => count > 0)) break;
      for (const [at, { key }] of page.keys.entries())
        addCounter(totals, keyPrefix, key, counts[at] as number);
      cursor = page.cursor;
    } while (cursor !== '' && seen.size < KEYS_MAX && !signal.aborted);
  } catch (error) {
    // Where keys cannot be scanned, usage cannot be listed either.
    if (!(error instanceof OperationError) || error.code !== 'unsupported') throw error;
  } finally {
    source.close();
  }
  return totals;
}

function addCounter(totals: Records, keyPrefix: string, key: string, hits: number): void {
  const parsed = parseCounterKey(key.slice(keyPrefix.length));
  const window = parsed && parseWindowId(parsed.windowId)?.window;
  if (!window || parsed.start === null) return;
  const name = formatUsageScope(keyPrefix, 'allowed', parsed.start, keyPrefix + parsed.scope);
  const end = window.findEnd(parsed.start);
  // Every limit keeps at least one period.
  addRecord(totals, `total ${name}`, [parsed.start, end, hits, window.findEnd(end)]);
}
