/** Replicas of any release behind a round-robin balancer, and customers who never stop sending requests. */
import { expect } from 'vitest';
import { findCli } from '../../support/cli-script.ts';
import { runClient } from '../../support/clients/interop.ts';
import { RlsClient } from '../../support/clients/rls-client.ts';
import { freePort } from '../../support/free-ports.ts';
import { type Service, startService } from '../../support/service.ts';
import { pause, until } from '../../support/waiting.ts';

export const QUOTAS = { free: 10, basic: 200_000, pro: 300_000 } as const;

/** The customer guide's limits, without `charge`, and with a burst limit that the traffic never reaches. */
const LIMITS = `domain: shop
customer_key: customer
costs: upfront
descriptors:
  - key: customer
    rate_limit:
      name: monthly
      unit: month
      starts_on: 1
      requests_per_unit: ${QUOTAS.free}
      plans: { basic: ${QUOTAS.basic}, pro: ${QUOTAS.pro} }
      keep_periods: 3
    descriptors:
      - { key: meter, value: requests, rate_limit: { name: burst, unit: minute, requests_per_unit: 100000 } }
`;
const REQUEST_GAP_MS = 20;
/** Longer than the fixture's REDIS_TIMEOUT. */
const CALL_MS_MAX = 30_000;
const SURPRISES_MAX = 20;

export interface Replica {
  readonly main: string;
  readonly service: Service;
  readonly client: RlsClient;
  readonly adminPort: number;
  readonly openCalls: Set<Promise<unknown>>;
  /** Each customer's latest answer from this replica. */
  readonly answers: Map<string, string>;
}

interface Customer {
  readonly name: string;
  /** The right answers, as the code and the monthly quota, such as `OK 10`. There are two while a change spreads. */
  expected: readonly string[];
  calls: number;
  allowed: number;
}

export class PaidFleet {
  /** The replicas that get traffic, oldest first. */
  readonly replicas: Replica[] = [];
  readonly #redisPort: number;
  readonly #files: Readonly<Record<string, string>>;
  readonly #customers = new Map<string, Customer>();
  readonly #senders: Promise<void>[] = [];
  readonly #resources = new AsyncDisposableStack();
  /** Failed calls and wrong answers. */
  readonly #surprises: string[] = [];
  #isSending = true;

  /** `charge` is a line for the top of the limits file. */
  constructor(redisPort: number, charge: string) {
    this.#redisPort = redisPort;
    this.#files = { 'shop.yaml': `${charge}\n${LIMITS}` };
  }

  async addReplica(main: string): Promise<void> {
    const adminPort = await freePort();
    const env = { ADMIN_PORT: String(adminPort) };
    const options = { files: this.#files, redisPort: this.#redisPort, main, env };
    const service = this.#resources.use(await startService(options));
    const ready = `http://127.0.0.1:${service.ports.http}/ready`;
    await service.child.ready(async () => (await fetch(ready, { method: 'HEAD' })).ok);
    const client = this.#resources.use(new RlsClient(service.ports.grpc, CALL_MS_MAX));
    this.replicas.push({
      main,
      service,
      client,
      adminPort,
      openCalls: new Set(),
      answers: new Map(),
    });
  }

  /** Takes one step of a rolling update: adds a replica, and then drains and stops the oldest one. */
  async replaceOldest(main: string): Promise<void> {
    await this.addReplica(main);
    const oldest = this.replicas.shift() as Replica;
    await Promise.all(oldest.openCalls);
    expect(await oldest.service.stop(), oldest.service.child.output).toMatchObject({ code: 0 });
    await this.awaitRounds(2);
  }

  /** Runs the CLI of the release `main` against a replica of that release, and returns the output. */
  weir(main: string, command: string): Promise<string> {
    const { adminPort } = this.replicas.find((replica) => replica.main === main) as Replica;
    const server = ['--server', `127.0.0.1:${adminPort}`];
    return runClient(process.execPath, [findCli(main), ...command.split(' '), ...server]);
  }

  /** Starts the customer's traffic, for which `answer` is right until `expectChange`. */
  addCustomer(name: string, answer: string): void {
    const customer = { name, expected: [answer], calls: 0, allowed: 0 };
    this.#customers.set(name, customer);
    this.#senders.push(this.#send(customer));
  }

  /** Runs `cause`, and waits until every replica gives the customer the new answer. From then on, any other is wrong. */
  async expectChange(name: string, answer: string, cause?: () => Promise<unknown>): Promise<void> {
    const customer = this.#customers.get(name) as Customer;
    customer.expected = [...customer.expected, answer];
    await cause?.();
    await until(
      () => this.replicas.map(({ answers }) => `${name}: ${answers.get(name)}`),
      (latest) => latest.every((text) => text === `${name}: ${answer}`),
    );
    customer.expected = [answer];
  }

  /** Waits until every customer has called every replica `rounds` more times, and fails if any answer so far was wrong. */
  async awaitRounds(rounds: number): Promise<void> {
    const customers = [...this.#customers.values()];
    const goals = customers.map(({ calls }) => calls + rounds * this.replicas.length);
    await until(() => customers.every(({ calls }, index) => calls > (goals[index] ?? 0)), Boolean);
    expect(this.#surprises).toEqual([]);
  }

  /** Ends the traffic, and returns each customer's allowed requests. */
  async stopTraffic(): Promise<Record<string, number>> {
    this.#isSending = false;
    await Promise.all(this.#senders);
    expect(this.#surprises).toEqual([]);
    return Object.fromEntries([...this.#customers].map(([name, { allowed }]) => [name, allowed]));
  }

  async #send(customer: Customer): Promise<void> {
    while (this.#isSending) {
      const replica = this.replicas[customer.calls % this.replicas.length] as Replica;
      const call = requestAnswer(replica.client, customer.name);
      replica.openCalls.add(call);
      const answer = await call;
      replica.openCalls.delete(call);
      replica.answers.set(customer.name, answer);
      customer.calls += 1;
      if (answer.startsWith('OK ')) customer.allowed += 1;
      if (!customer.expected.includes(answer) && this.#surprises.length < SURPRISES_MAX) {
        const expected = customer.expected.join(' or ');
        this.#surprises.push(
          `${customer.name}: ${answer} instead of ${expected}, from ${replica.main}`,
        );
      }
      await pause(REQUEST_GAP_MS);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isSending = false;
    await Promise.all(this.#senders);
    await this.#resources.disposeAsync();
  }
}

/** Returns the overall code and the monthly quota, or the error of a failed call. */
async function requestAnswer(client: RlsClient, name: string): Promise<string> {
  const customer = { key: 'customer', value: name };
  const meter = { key: 'meter', value: 'requests' };
  const descriptors = [{ entries: [customer, meter] }, { entries: [customer] }];
  const outcome = await client.shouldRateLimit({ domain: 'shop', descriptors });
  if ('error' in outcome) return JSON.stringify(outcome);
  const { overallCode, statuses } = outcome.response as {
    overallCode: string;
    statuses: { currentLimit?: { requestsPerUnit?: number } }[];
  };
  return `${overallCode} ${statuses[1]?.currentLimit?.requestsPerUnit ?? 0}`;
}
