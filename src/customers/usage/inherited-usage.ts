/** Finds the usage that releases without a journal have recorded. Any such usage tells an upgrade from an empty Redis. */
import { OperationError } from '../../core/operation-error.ts';
import type { WallMs } from '../../core/time.ts';
import { LATE_REFUND_MS_MAX } from '../../limiter/usage/early-refunds.ts';
import {
  createWitnesses,
  formatUsageScope,
  SUMMED_KINDS,
} from '../../limiter/usage/usage-counters.ts';
import type { RedisSettings } from '../../settings/settings.ts';
import { toAddress } from './counter-source.ts';
import { addTotal, type Records } from './journal.ts';
import { RedisSource } from './redis-source.ts';
import { parseCounterKey, parseWindowId } from './usage-keys.ts';

/** Bounds the memory of the scan. Further counters are left out of the totals. */
const KEYS_MAX = 200_000;

/**
 * Returns a lower bound of each period's total. Once a witness appears, recent counters may have hits that a process will
 * report itself. The scan then looks only for a period that was final when this process started.
 */
export async function sumInheritedUsage(
  redis: RedisSettings,
  keyPrefix: string,
  startedAt: WallMs,
  signal: AbortSignal,
): Promise<Records> {
  const source = new RedisSource(redis, keyPrefix);
  const witnesses = createWitnesses(keyPrefix, startedAt).map(({ key }) =>
    toAddress({ key, isShortened: false }),
  );
  const totals: Records = new Map();
  const prefixes = [...SUMMED_KINDS].map((kind) => `${keyPrefix}usage,${kind},`);
  // SCAN can return a key twice.
  const seen = new Set<string>();
  const accepts = (key: string): boolean =>
    prefixes.some((prefix) => key.startsWith(prefix)) && seen.size < seen.add(key).size;
  const hasWitness = async (): Promise<boolean> =>
    (await source.read(witnesses)).some((count) => count > 0);
  let cursor = '';
  try {
    await source.prepare();
    if (await hasWitness()) return totals;
    do {
      const page = await source.scan(prefixes, cursor, { infix: '', accepts });
      const counts = await source.read(page.keys.map(toAddress));
      const isRecording = await hasWitness();
      const endMax = isRecording ? startedAt - LATE_REFUND_MS_MAX : Infinity;
      for (const [at, { key }] of page.keys.entries())
        addCounter(totals, keyPrefix, { key, hits: counts[at] as number }, endMax);
      if (isRecording && totals.size > 0) break;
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

function addCounter(
  totals: Records,
  keyPrefix: string,
  { key, hits }: { key: string; hits: number },
  endMax: WallMs,
): void {
  const parsed = parseCounterKey(key.slice(keyPrefix.length));
  const window = parsed && parseWindowId(parsed.windowId)?.window;
  if (!window || parsed.start === null) return;
  const name = formatUsageScope(keyPrefix, 'allowed', parsed.start, keyPrefix + parsed.scope);
  const end = window.findEnd(parsed.start);
  if (end > endMax) return;
  // Every limit keeps at least one period.
  addTotal(totals, name, [parsed.start, end, hits, window.findEnd(end)]);
}
