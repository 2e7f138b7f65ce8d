/**
 * Drives a cluster from a list of numbers. Each number encodes one event, such as a delivery, loss, crash or persist,
 * so a failing run shrinks to a few events.
 */
import type { NodeId } from '../../../../src/quota/raft/log-entry.ts';
import type { Message } from '../../../../src/quota/raft/message.ts';
import type { RaftLimits } from '../../../../src/quota/raft/options.ts';
import { Invariants } from './invariants.ts';
import { ELECTION_MS, TestCluster } from './test-cluster.ts';

/** Small enough that a run reaches every limit. */
const TIGHT_LIMITS: Partial<RaftLimits> = {
  appendBytesMax: 34,
  inFlightMax: 3,
  uncommittedBytesMax: 34 * 8,
  logBytesMax: 34 * 24,
  chunkBytesMax: 8,
};
/** Beyond this many messages in flight, the oldest are lost. */
const NETWORK_MAX = 60;

const FORCED_ELECTION_STEPS_MAX = 40;

/** Enough election timeouts to elect a leader and catch up after the last fault. */
const HEALING_TIMEOUTS = 10;

export interface RandomRun {
  readonly voters: 1 | 3 | 5;
  readonly events: readonly number[];
}

/** Throws an InvariantError at the first violation. */
export function runWithInvariants({ voters, events }: RandomRun): Invariants {
  const invariants = new Invariants();
  const cluster = new TestCluster(voters, {
    limits: TIGHT_LIMITS,
    observers: [invariants],
  });
  invariants.hosts = cluster.hosts;
  invariants.now = () => cluster.now;
  for (const host of cluster.hosts.values()) host.isDiskFast = false;
  const driver = new RandomDriver(cluster);
  for (const event of events) driver.applyEvent(event);
  return invariants;
}

/**
 * Runs the events, then removes all faults and proposes a command. Returns the cluster once it has had time to
 * converge.
 */
export function runAndHeal({ voters, events }: RandomRun): TestCluster {
  const cluster = new TestCluster(voters, { limits: TIGHT_LIMITS });
  for (const host of cluster.hosts.values()) host.isDiskFast = false;
  const driver = new RandomDriver(cluster);
  for (const event of events) driver.applyEvent(event);
  cluster.voters.forEach((id, i) => {
    cluster.restart(id);
    Object.assign(cluster.host(id), { isDiskFast: true, random: (i + 1) / (voters + 1) });
    cluster.persist(id);
  });
  advanceTime(cluster, HEALING_TIMEOUTS * ELECTION_MS);
  for (const id of cluster.voters) cluster.propose(id, 'healed');
  advanceTime(cluster, ELECTION_MS);
  return cluster;
}

function advanceTime(cluster: TestCluster, ms: number): void {
  const until = cluster.now + ms;
  while (cluster.now < until) {
    cluster.now += ELECTION_MS / 20;
    for (const id of cluster.voters) {
      cluster.tick(id);
      cluster.snapshot(id);
    }
    cluster.deliverAll();
  }
}

class RandomDriver {
  readonly #cluster: TestCluster;
  /** Partitioned links, as `from>to`. */
  readonly #partitions = new Set<string>();
  #proposals = 0;

  constructor(cluster: TestCluster) {
    this.#cluster = cluster;
  }

  /** The lowest byte of `event` selects the kind, and the other bits select the target. */
  applyEvent(event: number): void {
    const cluster = this.#cluster;
    const selector = event >>> 8;
    const id = pick(cluster.voters, selector) ?? '';
    const message = pick(cluster.network, selector);
    const kind = event & 0xff;
    if (kind < 90) this.#deliverSome(1 + (selector % 8));
    else if (kind < 115) this.#deliver(message);
    else if (kind < 125) this.#deliver(message, true);
    else if (kind < 133) this.#lose(message);
    else if (kind < 160) cluster.persist(id);
    else if (kind < 180) for (const voter of cluster.voters) cluster.persist(voter);
    else if (kind < 200) this.#advanceClock(selector % 12);
    else if (kind < 204) this.#timeout(id, selector);
    else if (kind < 210) this.#forceElection(id, selector);
    else if (kind < 232) this.#propose();
    else if (kind < 236) cluster.crash(id, pick(['nothing', 'snapshot', 'all'] as const, selector));
    else if (kind < 244) cluster.restart(id);
    else if (kind < 248) this.#snapshot(id);
    else if (kind < 250) this.#transfer(id, selector);
    else if (kind < 253) this.#partitionLink(id, selector);
    else this.#partitions.clear();
    if (cluster.network.length > NETWORK_MAX)
      cluster.network.splice(0, cluster.network.length - NETWORK_MAX);
  }

  #isUp(id: NodeId): boolean {
    return this.#cluster.host(id).node !== null;
  }

  /** Delivers the oldest messages in order. */
  #deliverSome(count: number): void {
    for (let i = 0; i < count; i++) this.#deliver(this.#cluster.network[0]);
  }

  #deliver(message: Message | undefined, isCopy = false): void {
    if (message === undefined) return;
    if (this.#partitions.has(`${message.from}>${message.to}`)) this.#cluster.lose(message);
    else if (isCopy) this.#cluster.deliverCopy(message);
    else this.#cluster.deliver(message);
  }

  #lose(message: Message | undefined): void {
    if (message !== undefined) this.#cluster.lose(message);
  }

  /** Advances the clock and ticks every running node. */
  #advanceClock(ms: number): void {
    this.#cluster.now += ms;
    for (const id of this.#cluster.voters) if (this.#isUp(id)) this.#cluster.tick(id);
  }

  /** Fires one node's timer. */
  #timeout(id: NodeId, selector: number): void {
    if (!this.#isUp(id)) return;
    this.#cluster.host(id).random = (selector % 97) / 97;
    this.#cluster.now += selector % 7 === 0 ? ELECTION_MS : 0;
    this.#cluster.tickToTimer(id);
  }

  /**
   * Elects one node while delivering only vote messages. This produces short terms that leave entries on a single disk
   * (figure 3.7), which individual random events rarely do. With `isSingleVoter`, the candidate receives only one
   * voter's replies, each twice.
   */
  #forceElection(id: NodeId, selector: number): void {
    const cluster = this.#cluster;
    cluster.restart(id);
    cluster.now += 2 * ELECTION_MS;
    cluster.tickToTimer(id);
    const isSingleVoter = selector % 5 === 0;
    const supporter = pick(cluster.voters, selector >>> 8);
    for (let i = 0; i < FORCED_ELECTION_STEPS_MAX && cluster.node(id).role.kind !== 'leader'; i++) {
      for (const voter of cluster.voters) cluster.persist(voter);
      const message = cluster.network.find(({ body }) => body.kind.includes('vote'));
      const isDelivered =
        !isSingleVoter || (message?.from ?? id) === id || message?.from === supporter;
      if (isSingleVoter && isDelivered) this.#deliver(message, true);
      if (isDelivered) this.#deliver(message);
      else this.#lose(message);
    }
    if (selector % 2 === 0) cluster.network = [];
    if (selector % 3 === 0) cluster.persist(id);
  }

  #propose(): void {
    for (const id of this.#cluster.voters) {
      const { node } = this.#cluster.host(id);
      if (node?.role.kind === 'leader') this.#cluster.propose(id, String(++this.#proposals % 100));
    }
  }

  #snapshot(id: NodeId): void {
    if (this.#isUp(id)) this.#cluster.snapshot(id);
  }

  #transfer(id: NodeId, selector: number): void {
    if (!this.#isUp(id)) return;
    this.#cluster.input(id, { kind: 'transfer', id: selector, to: null });
  }

  #partitionLink(id: NodeId, selector: number): void {
    const other = pick(this.#cluster.voters, selector >>> 4) ?? '';
    this.#partitions.add(`${id}>${other}`);
    if (selector % 3 === 0) this.#partitions.add(`${other}>${id}`);
  }
}

function pick<T>(items: readonly T[], selector: number): T | undefined {
  return items[selector % Math.max(items.length, 1)];
}
