/**
 * Compares what the admin API says about a client with the client's next real request. A trial applies random changes and
 * traffic, and then one more change, first as a dry run. It uses only the two HTTP ports, so any release can be tested.
 */
import { READS_MS_MAX } from '../../../src/admin/inspect/read-only-store.ts';
import { formatRequest } from '../../support/replica-pair.ts';
import { deriveSeed } from '../../support/seeded.ts';
import { until } from '../../support/waiting.ts';
import { callMethod } from '../api/call-method.ts';
import { toTarget } from './operator.ts';
import {
  type Change,
  createDice,
  type Dice,
  type Domain,
  generateChange,
  generateDomain,
  generateTeamOverride,
  TEAM_PAIRS,
} from './random-states.ts';

export const ENV = { LIMIT_RETRY_AFTER: 'true' };
/** The trials of one domain run in turn, because a rule's override or a mode affects all of its clients. */
const LANES = 4;
/** A random one of two workers answers, so this many probes almost always reach both. */
const WORKER_PROBES = 16;
const REJECTION =
  /still (blocks|rejected|locked|be locked)|now (blocked|rejected|locked|be locked)/;

export interface Ports {
  readonly admin: number | string;
  readonly http: number | string;
  readonly hasWorkers?: boolean;
}

interface Next {
  descriptor: string;
  outcome: string;
  cause: string;
  displayName: string;
  allows: string;
  remaining?: number;
  retryAt?: string;
}

interface Reply {
  code?: string;
  effects?: string[];
  warnings?: string[];
  nextRequests?: Next[];
  counters?: { name: string; isOver: boolean; resetsAt?: string; blockedUntil?: string }[];
  overrides?: { target: object }[];
  before?: { summary: string };
  after?: { summary: string };
  domainMode?: string;
  domains?: Record<string, Reply>;
}

interface Response {
  readonly descriptor: string;
  readonly isRejected: boolean;
  readonly name: string;
  readonly limit: number;
  readonly remaining: number;
  readonly waitMs: number;
}

export function generateDomains(count: number): {
  domains: Domain[];
  files: Record<string, string>;
} {
  const domains = Array.from({ length: count }, (_, n) =>
    generateDomain(`d${n}`, createDice(deriveSeed(n + 1))),
  );
  return {
    domains,
    files: Object.fromEntries(domains.map(({ name, text }) => [`${name}.yaml`, text])),
  };
}

/**
 * Changes go to the first replica, and requests to the last. Returns a report of each trial that has a contradiction, and
 * the causes of the verdicts that were compared.
 */
export async function runTrials(
  domains: readonly Domain[],
  count: number,
  replicas: readonly Ports[],
) {
  const [failures, causes] = [[] as string[], new Set<string>()];
  const queue = [...domains.entries()];
  const runLane = async (): Promise<void> => {
    for (let item = queue.shift(); item !== undefined; item = queue.shift())
      for (let n = item[0]; n < count; n += domains.length) {
        const trial = new Trial(item[1], n, replicas, causes);
        await trial.run();
        if (trial.faults.length > 0 && !trial.isStalled)
          failures.push([...trial.faults, item[1].text, ...trial.log].join('\n'));
      }
  };
  await Promise.all(Array.from({ length: LANES }, runLane));
  return { failures, causes };
}

function formatLimits({ counters }: Reply): string {
  return JSON.stringify(counters, ['allows', 'isBlocked', 'billingDay']);
}

class Trial {
  readonly faults: string[] = [];
  readonly log: string[] = [];
  /** A stall has made Weir give up its reads, and say that the count is unknown. */
  isStalled = false;
  readonly #domain: Domain;
  readonly #number: number;
  readonly #replicas: readonly Ports[];
  readonly #causes: Set<string>;
  readonly #own: string;
  readonly #descriptors: readonly string[];
  #askedAt = 0;

  constructor(domain: Domain, number: number, replicas: readonly Ports[], causes: Set<string>) {
    this.#domain = domain;
    this.#number = number;
    this.#replicas = replicas;
    this.#causes = causes;
    this.#own = `customer=c${number}`;
    this.#descriptors = domain.nested === null ? [this.#own] : [this.#own, `${this.#own},meter=m`];
  }

  async run(): Promise<void> {
    const dice = createDice(deriveSeed(100_000 + this.#number));
    const generate = () => generateChange(this.#domain, `c${this.#number}`, dice);
    let isNestedKnown = this.#domain.nested === 'fixed';
    for (let steps = dice.pick([0, 1, 2, 3, 4, 5, 6]); steps > 0; steps -= 1) {
      if (dice.chance(0.6)) await this.#apply(generate(), false);
      else {
        const descriptor = dice.pick(this.#descriptors);
        for (let times = dice.pick([2, 4, 7, 12]); times > 0; times -= 1) {
          const { isRejected } = await this.#send(descriptor);
          isNestedKnown ||= isRejected && descriptor !== this.#own;
        }
      }
    }
    this.#askedAt = Date.now();
    const entries = [{ key: 'customer', value: `c${this.#number}` }];
    const verdict = await this.#call('GetCounters', {
      target: { domain: this.#domain.name, entries },
    });
    const before = await this.#sendAll();
    this.#checkVerdict('verdict', verdict, before);
    this.#checkCounters(verdict, before[0]!);
    if (
      isNestedKnown &&
      before[1]?.isRejected &&
      before[1].limit > 0 &&
      verdict.nextRequests?.length === 1
    )
      this.faults.push('the verdict omits the rejected longer descriptor');
    await this.#checkChange(generate(), before);
    if (dice.chance(0.5)) await this.#checkTeam(dice);
    await this.#clearOverrides();
    await this.#apply(
      { method: 'ClearOverrides', request: { target: { domain: '*', entries } } },
      false,
    );
  }

  /** With `share_threshold`, an override of one value reaches the others. */
  async #checkTeam(dice: Dice): Promise<void> {
    const [domain, [value, descriptor]] = [this.#domain.name, dice.pick(TEAM_PAIRS)];
    const before = await this.#call('GetCustomer', { domain, descriptor });
    await this.#apply(generateTeamOverride(this.#domain, value, dice), false);
    const after = await this.#call('GetCustomer', { domain, descriptor });
    this.#askedAt = Date.now();
    const verdict = await this.#call('GetCounters', {
      target: { ...toTarget(descriptor), domain },
    });
    this.#checkVerdict('verdict', verdict, [await this.#send(descriptor)]);
    const isListed = after.overrides!.length > before.overrides!.length;
    if (isListed !== (formatLimits(after) !== formatLimits(before)))
      this.faults.push(`wrong list of overrides for ${descriptor}`);
  }

  /** Once the overrides that GetCustomer lists are gone, clearing the others must change nothing for the client. */
  async #clearOverrides(): Promise<void> {
    const domain = this.#domain.name;
    const clear = (request: object) => this.#apply({ method: 'ClearOverrides', request }, false);
    const read = () => this.#call('GetCounters', { target: { ...toTarget(this.#own), domain } });
    const { overrides = [] } = await this.#call('GetCustomer', { domain, descriptor: this.#own });
    for (const { target } of overrides) await clear({ target });
    const before = await read();
    await clear({ target: { domain }, all: true });
    if (before.domainMode !== '' || formatLimits(before) !== formatLimits(await read()))
      this.faults.push('the list of overrides is incomplete');
  }

  async #checkChange(change: Change, earlier: readonly Response[]): Promise<void> {
    // The numbers of a whole rule are those of a client without a record or override.
    const sendAsOther = async (id: string) => [await this.#send(`${this.#own}-${id}`)];
    const before = change.scope === 'rule' ? await sendAsOther('before') : earlier;
    this.#askedAt = Date.now();
    const replies = {
      'dry run': await this.#apply(change, true),
      result: await this.#apply(change, false),
    };
    if (replies['dry run'].code !== replies.result.code)
      this.faults.push('only one of the dry run and the change fails');
    if (replies.result.code !== undefined || change.scope === 'domain') return;
    const after = change.scope === 'rule' ? await sendAsOther('after') : await this.#sendAll();
    for (const [kind, reply] of Object.entries(replies)) {
      this.#checkVerdict(kind, reply, after);
      for (const [index, response] of after.entries())
        this.#checkLimits(kind, reply, before[index]!, response);
      if (change.scope === undefined) this.#checkWarning(kind, reply, change, [before, after]);
    }
  }

  #checkVerdict(kind: string, { nextRequests = [] }: Reply, responses: readonly Response[]): void {
    for (const next of nextRequests) {
      const real = responses.find(({ descriptor }) => descriptor === next.descriptor);
      if (real === undefined) continue;
      const report = (what: string) =>
        this.faults.push(`${kind}: wrong ${what} for ${next.descriptor}`);
      this.#causes.add(`${next.outcome} ${next.cause}`.trim());
      if (next.outcome !== (real.isRejected ? 'rejected' : 'allowed')) report('outcome');
      if (next.displayName !== real.name) report('limit name');
      const isBlocked = next.cause === 'block';
      if (
        !['open', 'closed'].includes(next.cause) &&
        (isBlocked ? 0 : Number.parseInt(next.allows, 10)) !== real.limit
      )
        report('limit');
      if (next.cause === '' && next.remaining !== real.remaining + 1) report('remaining quota');
      if (next.retryAt !== undefined && !this.#isRetryTime(next.retryAt, real)) report('wait');
    }
  }

  #checkCounters({ counters = [] }: Reply, real: Response): void {
    if (this.log.some((line) => line.includes('"mode"'))) return;
    if (counters.some(({ isOver }) => isOver) !== real.isRejected) this.faults.push('wrong isOver');
    const { resetsAt } = counters.find(({ name }) => name === real.name) ?? {};
    if (
      real.isRejected &&
      real.limit > 0 &&
      !this.#domain.hasLockout &&
      !this.#isRetryTime(resetsAt ?? '', real)
    )
      this.faults.push('wrong resetsAt');
  }

  /** `retry-after` is rounded up to a second, and time has passed since the question. */
  #isRetryTime(time: string, { waitMs }: Response): boolean {
    const ms = Date.parse(time);
    return ms >= this.#askedAt + waitMs - 2000 && ms <= Date.now() + waitMs + 2000;
  }

  /** A limit of 0 in a response can be a block, which the sentence looks past. */
  #checkLimits(kind: string, reply: Reply, before: Response, after: Response): void {
    const { effects = [], nextRequests = [] } = reply;
    if (
      reply.warnings?.some((text) => text.startsWith('no request is rejected')) &&
      !after.isRejected
    )
      return;
    const isKnown = nextRequests.some(({ descriptor }) => descriptor === after.descriptor);
    // The sentence about a rule for any value cannot speak of a value that Weir does not know.
    if (after.name === 'inner' && this.#domain.nested === 'open' && !isKnown) return;
    for (const [index, real] of [after, before].entries()) {
      const pattern = `^${real.name}(?: of ${real.descriptor})?: (?:(\\d+)/\\w+ instead of (\\d+)/\\w+|stays at (\\d+)/\\w+)( until .*)?$`;
      const match = effects.map((text) => new RegExp(pattern).exec(text)).findLast(Boolean);
      const stated = match?.[3] ?? match?.[index + 1];
      if (stated !== undefined && real.limit > 0 && Number(stated) !== real.limit)
        this.faults.push(
          `${kind}: states ${stated} for ${real.name} ${index === 0 ? 'after' : 'before'} the change`,
        );
    }
  }

  #checkWarning(
    kind: string,
    reply: Reply,
    change: Change,
    [before, after]: (readonly Response[])[],
  ): void {
    const { effects = [], warnings = [] } = reply;
    const isNoOp = change.isRecord === true && reply.before?.summary === reply.after?.summary;
    if (change.isBlock === true || isNoOp) return;
    // A change of the meter says nothing about the customer, and a quick search finds only a fixed meter.
    const covered = change.isNested ? [1] : this.#domain.nested === 'fixed' ? [0, 1] : [0];
    // A meter with a limit of 0 is left out, because the client may never use it.
    const isEmptied = ({ limit }: Response): boolean => limit === 0 && !change.isNested;
    const rejected = covered.filter(
      (index) => after![index]!.isRejected && (index === 0 || !isEmptied(after![index]!)),
    );
    const isSaid = [...effects, ...warnings].some((text) => REJECTION.test(text));
    if (rejected.length > 0 && !isSaid && warnings.length === 0)
      this.faults.push(`${kind}: is silent about a rejection`);
    if (rejected.some((index) => before![index]!.isRejected) && warnings.length === 0)
      this.faults.push(`${kind}: has no warning, although the client stays rejected`);
    if (isSaid && after!.every(({ isRejected }) => !isRejected))
      this.faults.push(`${kind}: reports a rejection that does not happen`);
  }

  async #apply({ method, request }: Change, validateOnly: boolean): Promise<Reply> {
    const author = method === 'SetOverride' ? {} : { by: 'ann', reason: 'test' };
    const reply = await this.#call(method, { ...request, ...author, validateOnly });
    if (!validateOnly && this.#replicas.length > 1) await this.#awaitLastReplica();
    if (!validateOnly && this.#replicas[0]!.hasWorkers) await this.#awaitWorkers();
    return reply;
  }

  /** Workers read the records by themselves, within a second. GetCustomer shows the limits of whichever worker answers. */
  async #awaitWorkers(): Promise<void> {
    const domain = this.#domain.name;
    const read = async (method: string, request: object) => {
      const { body } = await callMethod(
        `http://127.0.0.1:${this.#replicas[0]!.admin}`,
        method,
        request,
      );
      return formatLimits(body as Reply);
    };
    for (const descriptor of [...this.#descriptors, TEAM_PAIRS[0][1]]) {
      const expected = await read('GetCounters', {
        target: { domain, entries: toTarget(descriptor).entries },
      });
      const probe = () =>
        Promise.all(
          Array.from({ length: WORKER_PROBES }, () => read('GetCustomer', { domain, descriptor })),
        );
      await until(probe, (texts) => texts.every((text) => text === expected));
    }
  }

  async #awaitLastReplica(): Promise<void> {
    const domain = this.#domain.name;
    const ask = async (index: number, method: string, request: object) =>
      (await callMethod(`http://127.0.0.1:${this.#replicas.at(index)!.admin}`, method, request))
        .body as Reply;
    // A renewed override keeps its place on the replica that wrote it, and moves to the end on the others.
    const list = async (index: number) => {
      const { overrides } = await ask(index, 'ListOverrides', { domain });
      return String(overrides?.map((override) => JSON.stringify(override)).toSorted());
    };
    await until(
      async () => [await list(0), await list(-1)],
      ([first, last]) => first === last,
    );
    // Reading a record refreshes the replica's records.
    await ask(-1, 'GetCustomer', { domain, descriptor: this.#own });
  }

  async #call(method: string, request: object): Promise<Reply> {
    const startedAt = performance.now();
    const { body } = await callMethod(
      `http://127.0.0.1:${this.#replicas[0]!.admin}`,
      method,
      request,
    );
    const reply = (body as Reply).domains?.[this.#domain.name] ?? (body as Reply);
    const { code, effects, warnings, nextRequests } = reply;
    if (nextRequests?.some(({ outcome }) => outcome === 'unknown'))
      this.isStalled ||= performance.now() - startedAt >= READS_MS_MAX;
    this.log.push(
      `${method} ${JSON.stringify(request)} -> ${JSON.stringify({ code, effects, warnings, nextRequests })}`,
    );
    if (code === 'internal' || code === 'unavailable')
      this.faults.push(`${method} failed: ${body.message}`);
    return reply;
  }

  #sendAll(): Promise<Response[]> {
    return Promise.all(this.#descriptors.map((descriptor) => this.#send(descriptor)));
  }

  async #send(descriptor: string): Promise<Response> {
    const request = { method: 'POST', body: formatRequest(this.#domain.name, descriptor) };
    const reply = await fetch(`http://127.0.0.1:${this.#replicas.at(-1)!.http}/json`, request);
    const { statuses, responseHeadersToAdd: headers = [] } = JSON.parse(
      (await reply.text()).split('\n')[0]!,
    ) as {
      statuses: [
        { currentLimit?: { name?: string; requestsPerUnit?: number }; limitRemaining?: number },
      ];
      responseHeadersToAdd?: { key: string; value: string }[];
    };
    const [
      {
        currentLimit: { name = '', requestsPerUnit: limit = 0 } = {},
        limitRemaining: remaining = 0,
      },
    ] = statuses;
    const waitMs = 1000 * Number(headers.find(({ key }) => key === 'retry-after')?.value ?? 0);
    const response = {
      descriptor,
      isRejected: reply.status === 429,
      name,
      limit,
      remaining,
      waitMs,
    };
    this.log.push(JSON.stringify(response));
    return response;
  }
}
