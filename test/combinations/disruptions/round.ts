/**
 * A round sends generated traffic to one deployment while time passes, Redis fails and recovers, limits are reloaded
 * and operators run commands. It checks these invariants:
 *
 * 1. A client below every limit is never rejected while Redis is healthy, and is never locked out.
 * 2. After a command reports success, the next request behaves as the command said.
 * 3. Billed usage equals delivered work, unless the report has a note.
 * 4. No limit is exceeded while Redis is healthy. During an outage, each process allows at most its share.
 * 5. A limit of 0 rejects every call, in every mode, also during an outage.
 *
 * Every fourth client uses CHECK and CONSUME. Its rejected requests use no quota, and it is never locked out.
 */
import { pause } from '../../support/waiting.ts';
import { Random } from '../generate/random.ts';
import { CALL_MODES } from '../inputs.ts';
import { type Burst, Client } from './client.ts';
import { Deployment, type Setup } from './deployment.ts';
import type { Replica, Reply } from './replicas.ts';
import { editRule, generateRule, type Limit, type Rule } from './rules.ts';

const START_TIME = Date.parse('2028-02-28T22:31:07.250Z');
const CLOCK_STEPS_MS = [0, 0, 1000, 1000, 3000, 31_000, 64_000, 3_700_000];
const BURST_SIZES = [1, 1, 1, 2, 2, 3, 6, 25];
const RULES = 12;
/** Each cycle has every step, in random order. Every step ends with traffic. */
const STEPS = [
  'wait',
  'wait',
  'reload',
  'reload',
  'operate',
  'operate',
  'outage',
  'boundary',
] as const;
const REASON = ['--reason', 'generated'];

export interface RoundOptions {
  readonly seed: number;
  readonly setup: Setup;
  /** Per rule, at any one time. */
  readonly clients: number;
  readonly cycles: number;
  readonly faketime: string;
}

export interface RoundCounts {
  requests: number;
  rejections: number;
  lockouts: number;
  commands: number;
}

/** Throws if an invariant is broken. */
export async function runRound(options: RoundOptions): Promise<RoundCounts> {
  await using deployment = new Deployment(options.setup, START_TIME);
  const round = new Round(deployment, options);
  await deployment.start(options.faketime, round.rules);
  await round.run(options.cycles).catch(async (error: Error) => {
    const origin = `Setup: ${options.setup.name}. Seed of the round: ${options.seed}.`;
    error.message = [error.message, ...(await deployment.listNewFailures()), origin].join('\n');
    throw error;
  });
  return round.counts;
}

class Round {
  readonly counts: RoundCounts = { requests: 0, rejections: 0, lockouts: 0, commands: 0 };
  /** As generated. Each client has the current version of its rule. */
  readonly rules: readonly Rule[];
  readonly #deployment: Deployment;
  readonly #random: Random;
  readonly #canList: boolean;
  readonly #isPrepaid: boolean;
  /** Every client of the round. `#active` has those that still send requests. */
  readonly #clients = new Map<string, Client>();
  #active: Client[];

  constructor(deployment: Deployment, { seed, clients, setup: { env } }: RoundOptions) {
    this.#deployment = deployment;
    this.#random = new Random(seed);
    this.#canList = env['KEY_FORMAT'] !== 'reference';
    this.#isPrepaid = 'QUOTA_PROMOTE_RATE' in env;
    this.rules = Array.from({ length: RULES }, (_, index) =>
      generateRule(this.#random, `rule${index}`, this.#canList),
    );
    this.#active = this.rules.flatMap((rule) =>
      Array.from({ length: clients }, () => this.#addClient(rule)),
    );
  }

  async run(cycles: number): Promise<void> {
    await this.#sendTraffic();
    for (let cycle = 0; cycle < cycles; cycle += 1) {
      for (const step of this.#random.shuffle(STEPS)) {
        if (step === 'wait') await this.#wait();
        else if (step === 'reload') await this.#reload();
        else if (step === 'operate') await this.#operate(0.3);
        else if (step === 'outage') await this.#runOutage();
        else await this.#crossBoundary();
        await this.#sendTraffic();
      }
    }
    await this.#checkBills();
  }

  #addClient(rule: Rule): Client {
    const { isAllOrNothing } = this.#deployment.setup;
    const client = new Client(`c${this.#clients.size}`, rule, {
      isAllOrNothing,
      isPrepaid: this.#isPrepaid,
      usesModes: this.#clients.size % 4 === 3,
    });
    this.#clients.set(client.descriptor, client);
    return client;
  }

  #replaceClients(probability: number): void {
    this.#active = this.#active.map((client) =>
      this.#random.chance(probability) ? this.#addClient(client.rule) : client,
    );
  }

  async #wait(): Promise<void> {
    this.#deployment.moveTo(this.#deployment.now + this.#random.pick(CLOCK_STEPS_MS));
    // A background call that is in flight during the jump times out, which starts an unplanned outage.
    await this.#deployment.settle();
    this.#replaceClients(0.25);
  }

  /** Each client sends one request and then a burst, so that a wrong rejection cannot hide among correct ones. */
  async #sendTraffic(): Promise<void> {
    await this.#sendBursts(this.#active, [1]);
    await this.#sendBursts(this.#active, BURST_SIZES);
    await this.#checkBan();
    await this.#deployment.settle();
    if (this.#canList) await this.#checkLockouts();
  }

  async #sendBursts(
    clients: readonly Client[],
    sizes: readonly number[],
    outage: Burst['outage'] = null,
  ): Promise<void> {
    const deployment = this.#deployment;
    const startedAt = deployment.now;
    const send = async (client: Client) => {
      const replicas = Array.from({ length: this.#random.pick(sizes) }, () =>
        this.#random.pick<Replica>(deployment.replicas),
      );
      const responses = client.usesModes
        ? await this.#checkAndConsume(client, replicas, outage !== null)
        : await Promise.all(replicas.map((replica) => replica.send(client.listDescriptors())));
      return { client, responses };
    };
    for (const { client, responses } of await Promise.all(clients.map(send))) {
      const failed = responses.find(({ status }) => status !== 200 && status !== 429);
      if (failed !== undefined) client.fail(`A request failed: ${failed.status} ${failed.body}`);
      const [sent, allowed] = [
        responses.length,
        responses.filter(({ status }) => status === 200).length,
      ];
      client.lastRejection =
        responses.find(({ status }) => status === 429)?.body ?? client.lastRejection;
      client.record({ sent, allowed, startedAt, endedAt: deployment.now, outage });
      this.counts.requests += sent;
      this.counts.rejections += sent - allowed;
    }
  }

  /** Returns the replies to the CHECKs. Only Redis lets one replica's CHECK see the other's CONSUME at once. */
  async #checkAndConsume(
    client: Client,
    replicas: readonly Replica[],
    isOutage: boolean,
  ): Promise<Reply[]> {
    const send = async (replica: Replica, mode: 'CHECK' | 'CONSUME'): Promise<Reply> => {
      const reply = await replica.send(client.listDescriptors(), mode);
      if (!reply.body.includes(`"quotaMode":"${mode}"`))
        client.fail(`A ${mode} failed, or its mode was not repeated: ${reply.body}`);
      return reply;
    };
    const replies: Reply[] = [];
    for (const [index, replica] of replicas.entries()) {
      const reply = await send(replica, 'CHECK');
      const consuming = isOutage ? replica : (this.#deployment.replicas[index % 2] as Replica);
      if (reply.status === 200) await send(consuming, 'CONSUME');
      replies.push(reply);
    }
    return replies;
  }

  async #checkBan(): Promise<void> {
    for (const replica of this.#deployment.replicas) {
      for (const mode of CALL_MODES) {
        const { status, body } = await replica.send(['ban=0'], mode);
        if (status !== 429) throw new Error(`A limit of 0 did not reject a ${mode}: ${body}`);
      }
    }
  }

  async #reload(): Promise<void> {
    const options = {
      // Hits that were prepaid before `block_for` returns are refunded only after a second or two of real time.
      canRemoveLockout: !this.#isPrepaid,
      // With KEY_FORMAT=reference, the first enforced limit owns the reference key, so shadow mode moves counters.
      canShadow: this.#canList,
    };
    const edited = this.rules.map((rule) => editRule(this.#random, rule, options));
    await this.#deployment.reload(edited);
    for (const client of this.#active) {
      client.rule = edited.find(({ key }) => key === client.rule.key) as Rule;
      client.note(this.#deployment.now, `reload: ${JSON.stringify(client.rule.limits[0])}`);
    }
  }

  /** Commands come first, because the replicas' last readings and known lockouts are outdated until they hear of them. */
  async #runOutage(): Promise<void> {
    const deployment = this.#deployment;
    const { WORKERS = '1', LOCAL_LIMITER_REPLICAS } = deployment.setup.env;
    const workers = Number(WORKERS);
    // A client that has exactly used up its quota leaves a full count behind, but no known lockout.
    const known = new Set(this.#active);
    this.#replaceClients(0.4);
    const exhausted = this.#active.filter((client) => !known.has(client));
    await Promise.all(
      exhausted.map((client) =>
        this.#sendBursts([client], [(client.rule.limits[0] as Limit).capacity]),
      ),
    );
    await deployment.settle();
    const late = exhausted.filter(() => this.#random.chance(0.5));
    await this.#operate(0.6, late);
    this.#replaceClients(0.2);
    await deployment.beginOutage();
    const outage = { processes: 2 * workers, divisor: Number(LOCAL_LIMITER_REPLICAS) * workers };
    await this.#sendBursts(this.#active, [1, 1, 1, 12], outage);
    await this.#checkBan();
    await deployment.endOutage();
  }

  /** Ends a second while Redis is running scripts. The invariants hold whenever the clock moves. */
  async #crossBoundary(): Promise<void> {
    const deployment = this.#deployment;
    const boundary = Math.ceil(deployment.now / 1000) * 1000;
    deployment.moveTo(boundary - 1);
    const hasBurstLimit = ({ limits }: Rule): boolean =>
      limits.some(({ name, algorithm }) => name === 'burst' && algorithm === 'fixed_window');
    const clients = this.#active
      .filter(({ rule }) => hasBurstLimit(rule))
      .map(({ rule }) => this.#addClient(rule));
    const sending = this.#sendBursts(clients, [20]);
    await Promise.all([
      sending,
      pause(this.#random.integer(2, 10)).then(() => deployment.moveTo(boundary)),
    ]);
    await deployment.settle();
    deployment.moveTo(boundary + 250);
  }

  async #reset(client: Client): Promise<void> {
    const { key, limits, isBilled } = client.rule;
    // A reset of all limits would wipe the yearly count of the bill, and is refused.
    const selections = isBilled
      ? limits
          .filter(({ name }) => name !== 'side')
          .map(({ name }) => ['--limit', `${key}-${name}`])
      : [[]];
    for (const selection of selections)
      await this.#run('counter', 'reset', 'shop', client.descriptor, ...selection, ...REASON);
    client.applyCommand(this.#deployment.now, 'counter reset', 'all');
  }

  /** The `late` clients are reset last and together, so that an outage can overtake the announcement. */
  async #operate(probability: number, late: readonly Client[] = []): Promise<void> {
    const random = this.#random;
    const { setup } = this.#deployment;
    for (const client of this.#active.filter(() => random.chance(probability))) {
      if (late.includes(client)) continue;
      if (random.chance(0.6)) await this.#reset(client);
      else await this.#lift([client], client.descriptor);
    }
    if (this.#canList && random.chance(0.5)) {
      const { key } = random.pick(this.rules);
      const clients = this.#active.filter(({ rule }) => rule.key === key);
      await this.#lift(clients, '--all', '--limit', `${key}-quota`);
    }
    await Promise.all(late.map((client) => this.#reset(client)));
    if ('LOCAL_CACHE_SIZE_IN_BYTES' in setup.env) await this.#deployment.awaitCommands();
  }

  async #lift(clients: readonly Client[], ...target: string[]): Promise<void> {
    const { now } = this.#deployment;
    const output = await this.#run(
      'lockout',
      'lift',
      'shop',
      ...target,
      '--reset',
      '--json',
      ...REASON,
    );
    const { lifted } = JSON.parse(output) as { lifted: { descriptor: string }[] };
    for (const client of clients) {
      const isLifted = lifted.some(({ descriptor }) => descriptor === client.descriptor);
      // With --all, only the lockouts that the current limits enforce are lifted.
      if (!isLifted && target.includes('--all')) continue;
      client.applyCommand(
        now,
        `lockout lift ${target.join(' ')}`,
        isLifted ? 'quota-if-exhausted' : 'none',
      );
      if (isLifted) client.promiseQuota(now);
    }
  }

  /** Every listed client has earned its lockout, and is rejected. */
  async #checkLockouts(): Promise<void> {
    const { now, replicas } = this.#deployment;
    const { lockouts } = JSON.parse(await this.#run('lockout', 'list', 'shop', '--json')) as {
      lockouts: { descriptor: string; isShadow: boolean }[];
    };
    const check = async (client: Client, replica: Replica): Promise<void> => {
      if (!client.mayBeLockedOut(now)) client.fail('A client below its limit was locked out');
      if (!this.#active.includes(client)) return;
      const { status } = await replica.send(client.listDescriptors());
      if (status !== 429) client.fail('A listed lockout was not enforced');
      this.counts.lockouts += 1;
    };
    const enforced = lockouts.filter(({ isShadow }) => !isShadow);
    await Promise.all(
      enforced.map(({ descriptor }, index) =>
        check(this.#clients.get(descriptor) as Client, replicas[index % 2] as Replica),
      ),
    );
  }

  async #checkBills(): Promise<void> {
    for (const { key } of this.rules.filter(({ isBilled }) => isBilled)) {
      const output = await this.#run('usage', 'shop', '--limit', `${key}-bill`, '--json');
      const { usages } = JSON.parse(output) as {
        usages: { descriptor: string; allowed: number; notes?: string[] }[];
      };
      for (const client of this.#clients.values()) {
        if (client.rule.key !== key) continue;
        const { allowed = 0, notes = [] } =
          usages.find(({ descriptor }) => descriptor === client.descriptor) ?? {};
        if (allowed !== client.delivered && notes.length === 0)
          client.fail(`${allowed} requests were billed, but ${client.delivered} were allowed`);
      }
    }
  }

  /** Runs a command at either replica, and returns its output. */
  async #run(...args: string[]): Promise<string> {
    const { code, stdout, stderr } = await this.#deployment.weir(
      this.#random.integer(0, 1),
      ...args,
    );
    if (code !== 0) throw new Error(`weir ${args.join(' ')} failed: ${stdout}${stderr}`);
    this.counts.commands += 1;
    return stdout;
  }
}
