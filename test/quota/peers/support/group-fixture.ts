/** Runs quota groups in one process, with loopback sockets, real directories and adjustable clocks. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { HybridClock } from '../../../../src/core/hlc/hybrid-clock.ts';
import type { Quota } from '../../../../src/core/rules/leased/quota.ts';
import { Unit } from '../../../../src/core/rules/unit.ts';
import { QUOTA_DEFAULTS, type QuotaOptions } from '../../../../src/quota/ledger/options.ts';
import { SpendResult } from '../../../../src/quota/ledger/spend-result.ts';
import type { Clocks } from '../../../../src/quota/peers/clocks.ts';
import { SystemResolver } from '../../../../src/quota/peers/discovery/resolver.ts';
import type { VoterAddress } from '../../../../src/quota/peers/discovery/voter-endpoint.ts';
import type { GroupEvent, GroupOptions } from '../../../../src/quota/peers/group/group-options.ts';
import { QuotaGroup } from '../../../../src/quota/peers/group/quota-group.ts';
import { until } from '../../../support/child.ts';
import { freePort } from '../../../support/free-ports.ts';
import { createDataDirectory } from './data-directory.ts';

/** Short, but still far above the delays on a busy machine. */
export const FAST_QUOTA_OPTIONS: QuotaOptions = {
  ...QUOTA_DEFAULTS,
  ttlMs: 4000,
  renewMs: 400,
  retryMs: 300,
  urgentMs: 20,
  electionMsMax: 1000,
  clockJumpMs: 500,
};
const ELECTION_MS = 500;
/** A timeout that is generous enough for a busy machine. */
export const WAIT_TIMEOUT_MS = 60_000;

export const LARGE_QUOTA: Quota = { kind: 'count', limit: 1_000_000, unit: Unit.DAY };

type TimeSource = Pick<Clocks, 'monotonic' | 'wall'>;

const REAL_TIME: TimeSource = { monotonic: () => performance.now(), wall: () => Date.now() };
/** A running group reads its clock at least every 100 ms, so a longer gap is a stall. */
const CLOCK_STEP_MS_MAX = 110;

/** Returns clocks that stand still while this process is stalled, so that a stall causes no election and ends no lease. */
function createStallFreeTime(): TimeSource {
  const epoch = Date.now();
  let readAt = performance.now();
  let elapsedMs = 0;
  const monotonic = (): number => {
    const now = performance.now();
    elapsedMs += Math.min(now - readAt, CLOCK_STEP_MS_MAX);
    readAt = now;
    return elapsedMs;
  };
  return { monotonic, wall: () => epoch + Math.floor(monotonic()) };
}

export class Member {
  readonly #time: TimeSource;
  readonly group: QuotaGroup;
  readonly events: GroupEvent[] = [];
  readonly hybrid = new HybridClock();
  /** Added to the wall clock. */
  wallShiftMs = 0;

  constructor(options: Partial<GroupOptions> & { readonly nodeId: string }, time = REAL_TIME) {
    this.#time = time;
    const clocks: Clocks = {
      monotonic: time.monotonic,
      wall: () => time.wall() + this.wallShiftMs,
      random: Math.random,
    };
    this.group = new QuotaGroup({
      clusterId: 'test',
      voters: [],
      listen: null,
      tls: null,
      peerNames: [],
      directory: null,
      electionTimeoutMs: ELECTION_MS,
      quota: FAST_QUOTA_OPTIONS,
      clocks,
      hybridClock: this.hybrid,
      resolver: new SystemResolver(),
      readHealth: () => ({ errorRatio: 0, isStoreHealthy: true }),
      onEvent: (event) => this.events.push(event),
      ...options,
    });
  }

  get id(): string {
    return this.group.lessee.instance;
  }

  get isLeader(): boolean {
    return this.group.status.raft?.leading?.isReady === true;
  }

  eventKinds(): string[] {
    return this.events.map(({ kind }) => kind);
  }

  async waitForEvent(kind: GroupEvent['kind']): Promise<void> {
    await expect.poll(() => this.eventKinds()).toContain(kind);
  }

  track(resource: string, quota: Quota = LARGE_QUOTA): void {
    this.group.lessee.track(resource, quota, this.#time.monotonic());
  }

  spend(resource: string, hits = 1): SpendResult {
    const wall = this.#time.wall() + this.wallShiftMs;
    return this.group.lessee.spend(resource, hits, this.#time.monotonic(), wall);
  }

  /** Returns this replica's remaining share. */
  remaining(resource: string): number {
    const wall = this.#time.wall() + this.wallShiftMs;
    return this.group.lessee.findSpendableShare(resource, this.#time.monotonic(), wall)?.left ?? 0;
  }

  /** Retries a spend until it is allowed. */
  async waitUntilAllowed(resource: string): Promise<void> {
    await until(
      () => this.spend(resource),
      (result) => result === SpendResult.SPENT,
      WAIT_TIMEOUT_MS,
    );
  }
}

export class GroupFixture {
  readonly members: Member[] = [];
  readonly #folders: string[] = [];
  readonly #directories = new Map<string, string>();
  voters: VoterAddress[] = [];
  readonly time: TimeSource = REAL_TIME;
  protected readonly quota: QuotaOptions = FAST_QUOTA_OPTIONS;

  /** Starts a group of `count` voters. */
  static async start(count: number, options: Partial<GroupOptions> = {}): Promise<GroupFixture> {
    const fixture = new this();
    for (let i = 1; i <= count; i++) await fixture.listVoters(`voter-${i}`);
    await Promise.all(fixture.voters.map(({ id }) => fixture.addVoter(id, options)));
    return fixture;
  }

  /** Adds the voters to the voter list, without starting them. */
  async listVoters(...ids: string[]): Promise<void> {
    for (const id of ids) this.voters.push({ id, host: '127.0.0.1', port: await freePort() });
  }

  getPort(id: string): number {
    return this.voters.find((voter) => voter.id === id)?.port ?? 0;
  }

  createTempDirectory(): string {
    const folder = createDataDirectory('weir-group-');
    this.#folders.push(folder);
    return folder;
  }

  async addVoter(id: string, options: Partial<GroupOptions> = {}): Promise<Member> {
    const listen = { host: '127.0.0.1', port: this.getPort(id) };
    const directory = options.directory ?? join(this.createTempDirectory(), 'raft');
    this.#directories.set(id, directory);
    return this.add({ nodeId: id, voters: this.voters, listen, ...options, directory });
  }

  /** Starts a stopped voter with the directory that it last used. */
  restartVoter(id: string): Promise<Member> {
    return this.addVoter(id, { directory: this.getDirectory(id) });
  }

  getDirectory(id: string): string {
    return this.#directories.get(id) as string;
  }

  /** Starts a replica, which need not be a voter. */
  async add(options: Partial<GroupOptions> & { readonly nodeId: string }): Promise<Member> {
    const member = new Member({ voters: this.voters, quota: this.quota, ...options }, this.time);
    this.members.push(member);
    await member.group.start();
    return member;
  }

  async waitForLeader(among: readonly Member[] = this.members): Promise<Member> {
    return (await until(
      () => among.find(({ isLeader }) => isLeader) ?? null,
      (member) => member !== null,
      WAIT_TIMEOUT_MS,
    ))!;
  }

  async stop(): Promise<void> {
    await Promise.all(this.members.map(({ group }) => group.stop()));
    for (const folder of this.#folders) rmSync(folder, { recursive: true, force: true });
  }
}

/** A fixture for tests whose subject is not time: stalls are invisible, and leases outlast a slow election. */
export class StallFreeFixture extends GroupFixture {
  override readonly time = createStallFreeTime();
  /** A lease request times out after twice `retryMs` of real time, including stalls. */
  protected override readonly quota = {
    ...FAST_QUOTA_OPTIONS,
    ttlMs: WAIT_TIMEOUT_MS,
    renewMs: 1000,
    retryMs: 1000,
  };
}
