/** Writes a short-lived counter to every server of a Redis, to find out whether all of them accept this process's counters. */
import type { KeyFormat } from '../../core/rules/key-format.ts';
import type { Rule } from '../../core/rules/rule.ts';
import { Unit } from '../../core/rules/unit.ts';
import { createRetentionWindow, EPOCH_CALENDAR, NO_WINDOW } from '../../core/rules/window.ts';
import type { DurationMs } from '../../core/time.ts';
import {
  createBackgroundGroup,
  createInternalCharge,
  HOURLY_LIMIT,
} from '../../counters/groups.ts';
import type { Charge, ChargeGroup } from '../../limiter/counter-store.ts';
import type { RuleSource } from '../../limiter/rule-source.ts';
import { monotonicNow, wallNow } from '../../runtime/clocks.ts';
import type { RedisBackend } from './redis-nodes.ts';

const WRITE_MS_MAX: DurationMs = 2000;
/** A proxy hides which server has a key. This many keys miss a given one of 10 servers in 1 of 850 cases. */
const PROXY_KEYS = 64;
/** The search for a key on each primary of a cluster. It misses a given one of 256 bins in 1 of 9 million cases. */
const CLUSTER_KEYS_TRIED_MAX = 4096;
const DESCRIPTOR_KEY = 'weir:ready';

/** Resolves to the completed writes: by address for the primaries of a cluster, and otherwise by number. */
export async function sendTestWrites(
  backend: RedisBackend,
  rules: Pick<RuleSource, 'current'>,
  format: KeyFormat,
): Promise<Map<string, ChargeGroup>> {
  const writes = selectWrites(backend, createWriteFactory(rules, format));
  await new Promise((onComplete) => backend.store.charge([...writes.values()], { onComplete }));
  return writes;
}

/** Resolves to true if every server has accepted its write. */
export async function writeEverywhere(
  backends: readonly RedisBackend[],
  rules: Pick<RuleSource, 'current'>,
  format: KeyFormat,
): Promise<boolean> {
  if (!backends.every(({ store }) => store.isHealthy)) return false;
  const results = await Promise.all(backends.map((each) => sendTestWrites(each, rules, format)));
  return results.every(
    (writes) => writes.size > 0 && writes.values().every(({ failure }) => failure === null),
  );
}

function isCounted({ limit }: Rule): boolean {
  return limit.window !== NO_WINDOW;
}

function selectWrites(
  backend: RedisBackend,
  createWrite: (index: number) => ChargeGroup,
): Map<string, ChargeGroup> {
  const { cluster } = backend;
  if (cluster === null) {
    const length = backend.isSharded() ? PROXY_KEYS : 1;
    return new Map(Array.from({ length }, (_, index) => [String(index), createWrite(index)]));
  }
  const { bins } = cluster;
  const owners = new Set(bins.routes.map(({ bin }) => cluster.getOwner(bin)));
  const writes = new Map<string, ChargeGroup>();
  for (let index = 0; index < CLUSTER_KEYS_TRIED_MAX && owners.size > 0; index++) {
    const write = createWrite(index);
    const owner = cluster.getOwner(bins.getBin(write.charges[0] as Charge));
    if (owners.delete(owner) && owner !== null) writes.set(owner.address, write);
  }
  return writes;
}

/**
 * The keys begin like the counters of a real rule, because an ACL can cover Weir's internal keys without its counters,
 * or only some domains.
 */
function createWriteFactory(
  { current }: Pick<RuleSource, 'current'>,
  format: KeyFormat,
): (index: number) => ChargeGroup {
  const sample = [...(current?.domains.values() ?? [])].find(({ rules }) => rules.some(isCounted));
  const domain = sample?.domain ?? DESCRIPTOR_KEY;
  const { window } = sample?.rules.find(isCounted)?.limit ?? HOURLY_LIMIT;
  const scope = format.formatScope(domain, window, [DESCRIPTOR_KEY], '');
  const start = scope + format.formatHead(domain) + format.formatKeyPart(DESCRIPTOR_KEY);
  // The keys expire within a second. They hold values, so that a Redis restart does not report them as lost hits.
  const second = EPOCH_CALENDAR.getWindow(Unit.SECOND);
  const lifetime = createRetentionWindow(second, second.findStart(wallNow()), 0, 'value');
  const limit = { ...HOURLY_LIMIT, window: lifetime };
  return (index) => {
    const key = start + format.formatValuePart(String(index), true);
    return createBackgroundGroup(
      [createInternalCharge({ key }, limit, 1)],
      monotonicNow() + WRITE_MS_MAX,
    );
  };
}
