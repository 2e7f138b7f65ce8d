/** Runs transcript commands such as `> tick 1 to election`, and returns the transcript with their actual output. */
import type { Message } from '../../../../src/quota/raft/message.ts';
import { RAFT_LIMITS } from '../../../../src/quota/raft/options.ts';
import { replayTranscript } from '../../../support/transcript.ts';
import { formatEffectLines, formatMessage, formatNode } from './format.ts';
import { ELECTION_MS, formatLog, TestCluster } from './test-cluster.ts';

/** A node may have to learn up to two higher terms before it can win. */
const ELECTIONS_MAX = 3;

export function runRaftTranscript(text: string): string {
  const runner = new TranscriptRunner();
  return replayTranscript(text, (command) => runner.run(command));
}

type Command = (args: readonly string[]) => void;

class TranscriptRunner {
  #cluster = new TestCluster(1);
  #isolated = new Set<string>();
  #output: string[] = [];
  readonly #commands: Readonly<Record<string, Command>> = {
    cluster: (args) => this.#start(args),
    tick: ([id = '', , until]) => this.#tick(id, until),
    elect: ([id = '', , supporter]) => this.#elect(id, supporter),
    run: ([ms]) => this.#run(Number(ms)),
    wait: ([ms]) => (this.#cluster.now += Number(ms)),
    deliver: (args) => this.#deliver(args),
    lose: ([link = '']) => this.#lose(link),
    repeat: ([link = '']) =>
      this.#forEachMessage(link, (message) => this.#cluster.deliverCopy(message)),
    network: () =>
      this.#output.push(...this.#cluster.network.map((message) => formatMessage(message))),
    cut: ([id = '']) => this.#isolated.add(id),
    heal: () => this.#isolated.clear(),
    propose: ([id = '', ...commands]) => this.#cluster.propose(id, ...commands),
    transfer: ([id = '', , to]) => this.#transfer(id, to),
    snapshot: ([id = '']) => this.#cluster.snapshot(id),
    disk: ([id = '', speed]) => this.#setDisk(id, speed),
    persist: ([id = '']) => this.#cluster.persist(id),
    crash: ([id = '']) => this.#cluster.crash(id),
    restart: ([id = '']) => this.#restart(id),
    show: ([id]) => this.#show(id),
    machine: ([id = '']) =>
      this.#output.push(`${id} has ${this.#cluster.host(id).stateMachine.join(' ')}`),
    log: ([id = '']) => this.#output.push(`${id} ${formatLog(this.#cluster.node(id))}`),
  };

  /** The prefix `quietly` omits messages and disk writes from the output. */
  run(command: string): string[] {
    const isQuiet = command.startsWith('quietly ');
    const [name = '', ...args] = command.replace('quietly ', '').split(/\s+/);
    this.#output = [];
    this.#cluster.effects = [];
    const action = this.#commands[name];
    if (action === undefined) return [`unknown command ${name}`];
    try {
      action(args);
    } catch (error) {
      this.#output.push(String(error));
    }
    const effectOutput = this.#cluster.effects.flatMap(({ id, effect }) =>
      formatEffectLines(id, effect, isQuiet),
    );
    return [...effectOutput, ...this.#output];
  }

  /** `cluster 3 chunkBytesMax=4` sets the number of voters and their limits. */
  #start([count, ...limits]: readonly string[]): void {
    const pairs = limits.map((limit) => limit.split('='));
    const unknown = pairs.find(([name = '']) => !(name in RAFT_LIMITS));
    if (unknown) throw new Error(`unknown limit ${unknown[0]}`);
    const numbers = Object.fromEntries(pairs.map(([name, value]) => [name, Number(value)]));
    this.#cluster = new TestCluster(Number(count), { limits: numbers });
    this.#isolated.clear();
    for (const id of this.#cluster.voters) this.#cluster.tick(id);
  }

  #restart(id: string): void {
    this.#cluster.restart(id);
    this.#cluster.tick(id);
  }

  /**
   * `elect 1` times out node 1 and delivers all messages. `elect 1 by 2` delivers only vote messages between those two
   * nodes. Prints only the result.
   */
  #elect(id: string, supporter: string | undefined): void {
    const isVote = ({ body: { kind } }: Message): boolean => kind.includes('vote');
    const isBetweenPair = ({ from, to }: Message): boolean =>
      [from, to].every((nodeId) => nodeId === id || nodeId === supporter);
    this.#cluster.now += 2 * ELECTION_MS;
    for (let i = 0; i < ELECTIONS_MAX && this.#cluster.node(id).role.kind !== 'leader'; i++) {
      this.#cluster.tickToTimer(id);
      this.#cluster.deliverAll((message) => {
        return supporter === undefined
          ? this.#isConnected(message)
          : isVote(message) && isBetweenPair(message);
      });
    }
    this.#cluster.effects = [];
    this.#show(id);
  }

  /** Advances time in heartbeat intervals, firing timers and delivering all messages. */
  #run(ms: number): void {
    const until = this.#cluster.now + ms;
    while (this.#cluster.now < until) {
      this.#cluster.now += ELECTION_MS / 10;
      for (const { id, node } of this.#cluster.hosts.values()) if (node) this.#cluster.tick(id);
      this.#cluster.deliverAll((message) => this.#isConnected(message));
    }
  }

  #isConnected({ from, to }: Message): boolean {
    return !this.#isolated.has(from) && !this.#isolated.has(to);
  }

  /** `tick 1` ticks now. `tick 1 to election` and `tick 1 to heartbeat` first advance to the node's timer. */
  #tick(id: string, until: string | undefined): void {
    if (until === undefined) this.#cluster.tick(id);
    else this.#cluster.tickToTimer(id);
  }

  /**
   * `deliver all` runs until no messages are left. `deliver 1->2` delivers those in flight on that link, and `deliver
   * 1->2 last` only the newest.
   */
  #deliver([link = '', selector]: readonly string[]): void {
    if (link === 'all') {
      this.#cluster.deliverAll((message) => this.#isConnected(message));
      return;
    }
    const messages = this.#findMessages(link);
    const chosen = selector === 'last' ? messages.slice(-1) : messages;
    for (const message of chosen) this.#cluster.deliver(message);
  }

  #lose(link: string): void {
    this.#forEachMessage(link, (message) => this.#cluster.lose(message));
  }

  #forEachMessage(link: string, action: (message: Message) => void): void {
    for (const message of this.#findMessages(link)) action(message);
  }

  #findMessages(link: string): Message[] {
    const [from, to] = link.split('->');
    const isAll = link === 'all';
    return this.#cluster.network.filter(
      (message) => isAll || (message.from === from && message.to === to),
    );
  }

  #transfer(id: string, to: string | undefined): void {
    this.#cluster.input(id, { kind: 'transfer', id: 1, to: to ?? null });
  }

  #setDisk(id: string, speed: string | undefined): void {
    this.#cluster.host(id).isDiskFast = speed === 'fast';
    if (speed === 'fast') this.#cluster.persist(id);
  }

  #show(nodeId: string | undefined): void {
    for (const { id, node } of this.#cluster.hosts.values()) {
      if (nodeId === undefined || nodeId === id) this.#output.push(formatNode(id, node));
    }
  }
}
