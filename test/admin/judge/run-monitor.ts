/** Runs a limit monitor on given counts, edits and overrides. */
import type { LastImport } from '../../../src/admin/judge/last-import.ts';
import { LimitMonitor } from '../../../src/admin/judge/limit-monitor.ts';
import type { Diagnosis, Watch } from '../../../src/admin/replica/replica.ts';
import type { RuleTally } from '../../../src/core/counting/rule-stats.ts';
import type { LimitsEdit } from '../../../src/core/limits-edit.ts';
import {
  createWorld,
  MemoryRedis,
  type Minute,
  NOW,
  type Setup,
  times,
  toCounts,
} from '../problems/fixtures.ts';

/** What happens between two updates, by default in a minute. */
export interface Step extends Minute {
  readonly seconds?: number;
  /** The limits that each get the traffic. */
  readonly rules?: string[];
  readonly reload?: string;
  /** An edit that this replica learns of only now. */
  readonly lateEdit?: LimitsEdit;
  /** Requests without a required key, and without a limit, in each of two workers. */
  readonly missing?: number;
  readonly unmatched?: number;
  readonly isOnPeer?: true;
  /** The replica is replaced by one that has SHADOW_MODE on. */
  readonly startsShadowMode?: true;
  /** These replace the overrides while the update waits for Redis. */
  readonly lateOverrides?: NonNullable<Setup['overrides']>;
}

export interface Case extends Setup {
  /** The last step ends 20 s after NOW. */
  readonly steps: Step[];
  readonly edits?: LimitsEdit[];
  readonly tally?: Partial<RuleTally>;
  readonly record?: string;
  readonly imported?: LastImport;
  readonly onCall?: MemoryRedis['onCall'];
}

export async function run(given: Case) {
  const { steps, record, imported = null } = given;
  const edits = [...(given.edits ?? [])];
  const world = createWorld(given);
  const { clock, wallNow, ruleSource: rules } = world;
  const overrides = world.overrides.active;
  Object.assign(rules.current?.domains.get('shop')?.rules[0]?.tally ?? {}, given.tally);
  if (record) overrides.setCustomerLimits('shop', [[[{ key: 'user', value: 'ann' }], record]]);
  clock.now = steps.reduce((now, { seconds = 60 }) => now - 1000 * seconds, NOW + 20_000);
  const redis = Object.assign(new MemoryRedis(), given.onCall && { onCall: given.onCall });
  const [traffic, peer] = [redis.connect(wallNow), redis.connect(wallNow)];
  const sources = { listEdits: () => edits, findLastImport: async () => imported };
  const start = (isShadowMode: boolean) =>
    new LimitMonitor({ ...world, ...sources, rules, traffic, isShadowMode });
  let monitor = start(false);
  const watches: Watch[] = [];
  let missing = 0;
  for (const { seconds = 60, rules: names = ['user'], unmatched = 0, ...step } of steps) {
    if (step.reload) world.load(step.reload);
    if (step.startsShadowMode) monitor = start(true);
    if (step.lateEdit) edits.push(step.lateEdit);
    const common = { domain: 'shop', window: 'm', counts: toCounts(step), histogram: [] };
    const recorded = names.map((rule) => ({ ...common, rule }));
    if (step.isOnPeer) peer.add(recorded.splice(0), clock.now);
    await peer.sync();
    clock.now += 1000 * seconds;
    missing += step.missing ?? 0;
    if (step.lateOverrides) {
      const { set } = createWorld({ overrides: step.lateOverrides }).overrides;
      redis.onCall = () => {
        world.overrides.set = set;
        overrides.put(set);
      };
    }
    await monitor.update(async (watch) => {
      watches.push(watch);
      const watched = watch.descriptors.flatMap(({ id }) => times(2, [id, unmatched]));
      const missingKeys = missing > 0 ? times(2, ['shop', missing]) : [];
      return { traffic: recorded, calls: [], watched, missingKeys } as unknown as Diagnosis;
    });
  }
  return { monitor, watches, history: traffic.find('shop', 'user') };
}
