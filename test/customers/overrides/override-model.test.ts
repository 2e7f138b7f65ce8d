/**
 * Runs random histories of override changes on three replicas and a real Redis, with crashes, lost writes and lagging
 * replicas. The oracle tracks which changes each copy knows of, and does not use version vectors.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Redis } from 'ioredis';
import { expect, onTestFinished, vi } from 'vitest';
import { createOverrideController } from '../../../src/customers/overrides/override-controller.ts';
import type { OverrideChange } from '../../../src/customers/overrides/override-set.ts';
import { OverrideSync } from '../../../src/customers/overrides/override-sync.ts';
import { ReplicationHealth } from '../../../src/customers/replication/replication-health.ts';
import { SnapshotKeeper } from '../../../src/customers/replication/snapshot-keeper.ts';
import { startOwnRedis } from '../../support/admin-replica.ts';
import { compileDomain } from '../../support/rules.ts';
import { testRounds } from '../../support/runner/rounds.ts';
import { fc } from '../../support/seeded.ts';
import { createTestLogger } from '../../support/test-logger.ts';
import { connect } from '../store/connect.ts';

const RUNS = Number(process.env['STORE_SEEDS'] ?? 40);
const KEY = 'weir:overrides';
const DOMAINS = ['a', 'b', 'c'];
const domains = new Map(
  DOMAINS.map((name) => [name, compileDomain(name, [{ key: 'k', limit: '5/hour' }])]),
);
const rules = { current: { version: 1, domains, brokenDomains: new Set<string>() } };
const { logger } = createTestLogger();

const FAULTS = ['none', 'request lost', 'reply lost'] as const;
const stepArbitrary = fc.record({
  action: fc.constantFrom(
    ...(['set', 'set', 'set', 'clear', 'clear', 'clear', 'poll', 'poll'] as const),
    ...(['flush Redis', 'revert Redis', 'save snapshot', 'crash', 'replace pod'] as const),
  ),
  replica: fc.nat(2),
  domain: fc.constantFrom(...DOMAINS),
  fault: fc.constantFrom('none' as const, ...FAULTS),
  /** How many writes a reverted Redis loses. */
  depth: fc.integer({ min: 1, max: 3 }),
  /** A negative value stands for a replica whose clock is behind. */
  elapsedMs: fc.integer({ min: -20, max: 50 }),
});
type Step = typeof stepArbitrary extends fc.Arbitrary<infer T> ? T : never;

const SET: Step = { action: 'set', replica: 0, domain: 'a', fault: 'none', depth: 1, elapsedMs: 1 };
/** Random histories seldom reach this: a replica writes again without knowing that its previous write succeeded. */
const UNKNOWN_OUTCOME: Step[] = [
  { ...SET, fault: 'reply lost' },
  { ...SET, action: 'poll', replica: 1 },
  { ...SET, action: 'flush Redis' },
  { ...SET, domain: 'b' },
];

interface Change {
  readonly domain: string;
  /** Null for a clear. */
  readonly reason: string | null;
  /** The changes that the replica knew of when it made this one. */
  readonly past: Knowledge;
}
type Knowledge = ReadonlySet<Change>;

interface Disk {
  readonly directory: string;
  known: Knowledge;
}

interface World {
  readonly redis: Redis;
  readonly root: string;
  /** Every text that Redis has stored, oldest first. */
  readonly texts: Map<string, Knowledge>;
}

class Replica {
  readonly disk: Disk;
  known: Knowledge;
  readonly #world: World;
  readonly #local = createOverrideController(
    { rules, nearLimitRatio: 0.8 },
    { logger, audit: () => {} },
  );
  readonly #sync: OverrideSync;
  #isConnected = false;
  #pending: { change: Change; fault: Step['fault'] } | null = null;

  constructor(world: World, disk?: Disk) {
    this.#world = world;
    this.disk = disk ?? { directory: mkdtempSync(join(world.root, 'pod-')), known: new Set() };
    this.known = this.disk.known;
    const snapshot = new SnapshotKeeper<{ version: number }>('overrides', {
      directory: this.disk.directory,
      key: KEY,
      isReadOnly: false,
      health: new ReplicationHealth(),
      logger,
    });
    const redis = { call: this.#call.bind(this) };
    this.#sync = new OverrideSync({ local: this.#local, key: KEY, redis, logger, snapshot });
  }

  /** Loads the snapshot while Redis is unreachable. No timer polls afterward. */
  async start(): Promise<this> {
    this.#sync.stop();
    await this.#sync.start();
    return this;
  }

  findReason(domain: string): string | null {
    return this.#local.set.overrides.find((item) => item.domain === domain)?.reason ?? null;
  }

  /** Clearing an unknown domain syncs, and writes nothing. */
  async poll(): Promise<void> {
    this.#isConnected = true;
    await expect(this.#sync.change(buildChange('none', null))).rejects.toThrow('has no override');
  }

  async change(domain: string, reason: string | null, fault: Step['fault']): Promise<void> {
    await this.poll();
    if (reason === null && this.findReason(domain) === null) return;
    const change = { domain, reason, past: this.known };
    this.#pending = { change, fault };
    const result = this.#sync.change(buildChange(domain, reason));
    if (fault === 'none') {
      await result;
      this.known = new Set([...this.known, change]);
    } else await expect(result).rejects.toThrow('may or may not');
    this.#pending = null;
  }

  async saveSnapshot(): Promise<void> {
    await this.#sync.flush();
    this.disk.known = this.known;
  }

  async #call(command: string, args: readonly (string | number)[]): Promise<unknown> {
    const { redis, texts } = this.#world;
    const pending = command === 'EVAL' ? this.#pending : null;
    if (!this.#isConnected || pending?.fault === 'request lost') throw this.#disconnect();
    const reply = await redis.call(command, [...args]);
    const written = String(args.at(-1));
    if (command === 'GET')
      this.known = new Set([...this.known, ...(texts.get(String(reply)) ?? [])]);
    else if (reply === 1 && !texts.has(written))
      texts.set(written, pending === null ? this.known : new Set([...this.known, pending.change]));
    if (pending?.fault === 'reply lost') throw this.#disconnect();
    return reply;
  }

  #disconnect(): Error {
    this.#isConnected = false;
    return new Error('the connection has ended');
  }
}

function buildChange(domain: string, reason: string | null): OverrideChange {
  if (reason === null) return { kind: 'clear', domain, target: null, by: 'ann', reason: 'over' };
  const what = { kind: 'force', mode: 'closed' } as const;
  return {
    kind: 'set',
    override: { domain, what, untilMs: Date.now() + 3_600_000, by: 'ann', reason },
  };
}

/** Returns the reasons that the domain's override may have, where null means no override. */
function listAllowedReasons(known: Knowledge, domain: string): (string | null)[] {
  const changes = [...known].filter((change) => change.domain === domain);
  const latest = changes.filter((change) => !changes.some(({ past }) => past.has(change)));
  return latest.length === 0 ? [null] : latest.map(({ reason }) => reason);
}

async function runHistory(world: World, steps: readonly Step[]): Promise<void> {
  const { redis, texts } = world;
  await redis.del(KEY);
  const replicas = await Promise.all([0, 1, 2].map(() => new Replica(world).start()));
  for (const [index, { action, domain, fault, depth, elapsedMs, ...step }] of steps.entries()) {
    vi.setSystemTime(Date.now() + elapsedMs);
    const replica = replicas[step.replica] as Replica;
    const older = [...texts.keys()].at(-1 - depth);
    if (action === 'set') await replica.change(domain, `step ${index}`, fault);
    else if (action === 'clear') await replica.change(domain, null, fault);
    else if (action === 'poll') await replica.poll();
    else if (action === 'save snapshot') await replica.saveSnapshot();
    else if (action === 'flush Redis') await redis.del(KEY);
    else if (action === 'revert Redis') await (older ? redis.set(KEY, older) : redis.del(KEY));
    else {
      const disk = action === 'crash' ? replica.disk : undefined;
      replicas[step.replica] = await new Replica(world, disk).start();
    }
  }
  const stored = texts.get(String(await redis.get(KEY))) ?? [];
  const known = new Set([...stored, ...replicas.flatMap((replica) => [...replica.known])]);
  // A replica without overrides leaves an empty Redis alone, so its clears may take a round longer.
  for (const replica of [...replicas, ...replicas, ...replicas]) await replica.poll();
  for (const domain of DOMAINS) {
    const reasons = new Set(replicas.map((replica) => replica.findReason(domain)));
    expect(reasons.size).toBe(1);
    expect(listAllowedReasons(known, domain)).toContain([...reasons][0]);
  }
}

testRounds(
  'replicas converge on the latest changes that any copy has',
  {
    short: 3,
    long: RUNS,
    timeout: RUNS * 5000,
  },
  async (numRuns) => {
    const { redis } = connect((await startOwnRedis()).port);
    const root = mkdtempSync(join(tmpdir(), 'weir-snapshot-'));
    vi.useFakeTimers({ toFake: ['Date'] });
    onTestFinished(() => {
      vi.useRealTimers();
      rmSync(root, { recursive: true, force: true });
    });
    const histories = fc.array(stepArbitrary, { minLength: 4, maxLength: 30, size: 'max' });
    await fc.assert(
      fc.property(histories, (steps) => runHistory({ redis, root, texts: new Map() }, steps)),
      { numRuns, examples: [[UNKNOWN_OUTCOME]] },
    );
  },
);
