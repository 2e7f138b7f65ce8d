/** Runs every row of the runbooks' emergency tables on every recipe, behind Envoy and with Redis. */
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { expect, onTestFailed, test } from 'vitest';
import { readRunbooks } from '../../monitoring/shipped.ts';
import { runAdminCli } from '../../support/admin-replica.ts';
import { buildBearer } from '../../support/clients/jwt.ts';
import { parseCommand } from '../../support/docs/commands.ts';
import { freePort } from '../../support/free-ports.ts';
import { describeWithEnvoy } from '../../support/programs.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { startApplication } from '../../support/servers/application.ts';
import { getConnectionConfig } from '../../support/servers/envoy-listeners.ts';
import { until } from '../../support/waiting.ts';
import { Gateway, toDomain } from './gateway.ts';
import { findRecipe, RECIPES, type Recipe, type Sample } from './recipes.ts';

/** The commands by the title of their row. The table for Envoy Gateway repeats titles, so those get a suffix. */
const COMMANDS = new Map(
  Array.from(
    readRunbooks()
      .get('emergency-actions')
      ?.matchAll(/^\| (.+) \| `(weir .+)` \|$/gm) ?? [],
    ([, title = '', line = '']) => [
      line.includes("'*'") ? `${title} everywhere` : title,
      parseCommand(line).args,
    ],
  ),
);

interface Action {
  readonly set: string;
  readonly undo: string;
  readonly rejects: 'target' | 'everyone' | 'no one';
}

const RAISE = { set: 'Raise a limit', undo: 'Clear all of its overrides' };
/** While one of these applies, the target's requests are not counted. */
const ACTIONS: readonly Action[] = [
  { set: 'Block a client', undo: 'Unblock the client', rejects: 'target' },
  { set: 'Block a client everywhere', undo: 'Unblock the client everywhere', rejects: 'target' },
  { set: 'Reject all rate-limited traffic', undo: "Clear the domain's mode", rejects: 'everyone' },
  { set: 'Allow all requests', undo: "Clear the domain's mode", rejects: 'no one' },
  {
    set: 'Allow all requests everywhere',
    undo: 'Enforce the limits again everywhere',
    rejects: 'no one',
  },
];

/** The bystander's headers. */
const OTHER_IDENTITY: Readonly<Record<string, string>> = {
  'x-user-id': 'bob',
  'x-api-key-id': 'k2',
  'x-customer': 'bob',
  'x-tenant-id': 'bob',
  'x-team': 'bob',
  'user-agent': 'Firefox',
  cookie: 'visitor=bob',
  authorization: buildBearer({ iss: 'https://login.shop.example', sub: 'bob' }),
};
/** The descriptor keys that identify a client, with the bystander's values. */
const CLIENT_KEYS: Readonly<Record<string, string>> = {
  user: 'bob',
  customer: 'bob',
  tenant: 'bob',
  team: 'bob',
  visitor: 'bob',
  crawler: 'other',
  project: '99',
  api_key: 'k2',
  remote_address: '192.0.2.99',
  masked_remote_address: '192.0.2.99/32',
};

const ADMIN_PORT = String(await freePort());
const REDIS_PORT = await freePort();

interface Entry {
  readonly key: string;
  readonly value: string;
}

/** The admin API omits fields that are 0 or empty. */
interface Counter {
  readonly target: { readonly entries: Entry[] };
  readonly displayName?: string;
  readonly used?: number;
  readonly capacity?: number;
}

interface Usage {
  readonly descriptor: string;
  readonly allowed?: number;
  readonly limit?: number;
}

const formatEntries = (entries: readonly Entry[]): string =>
  entries.map(({ key, value }) => `${key}=${value}`).join();

async function callAdmin<T>(method: string, message: object): Promise<T> {
  const response = await fetch(`http://127.0.0.1:${ADMIN_PORT}/weir.admin.v1.${method}`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(message),
  });
  const text = await response.text();
  expect(response.status, text).toBe(200);
  return JSON.parse(text);
}

/** Returns the same request from another client, whichever part of it identifies the client. */
function toBystander(sample: Sample): Sample {
  const headers = Object.entries(sample.headers).map(([name, value]) => [
    name,
    OTHER_IDENTITY[name] ?? value.replace('key-1', 'key-2'),
  ]);
  return {
    ...sample,
    path: sample.path.replace(/\d+/, '99'),
    headers: { ...Object.fromEntries(headers), 'x-forwarded-for': '192.0.2.99' },
  };
}

/** One recipe, as its clients and its operator see it. */
class Site {
  readonly #gateway: Gateway;
  readonly #recipe: Recipe;
  readonly #domain: string;
  /** The descriptors with which the target's requests reach the recipe's limits. */
  descriptors: Entry[][] = [];

  constructor(gateway: Gateway, recipe: Recipe) {
    this.#gateway = gateway;
    this.#recipe = recipe;
    this.#domain = toDomain(recipe);
  }

  /** Returns how many requests were allowed, once their reported costs have arrived. */
  async send(sample: Sample, times = 1): Promise<number> {
    let allowed = 0;
    for (let sent = 0; sent < times; sent++) allowed += Number(await this.#isAllowed(sample));
    // Envoy has sent a request's report by the time it has closed the connection.
    for (const gauge of ['http.http.downstream_cx_active', 'cluster.weir.upstream_rq_active'])
      await this.#gateway.envoy.waitForStat(gauge, (active) => active === 0);
    return allowed;
  }

  async #isAllowed(sample: Sample): Promise<boolean> {
    const {
      path,
      headers: { tool, ...headers },
      status,
    } = sample;
    const url = this.#gateway.getUrl(this.#recipe) + (tool ? '/mcp' : path);
    const method = sample.method ?? (this.#recipe.kind === 'http' ? 'GET' : 'POST');
    const body = tool
      ? { jsonrpc: '2.0', id: 1, method: 'tools/call', params: { name: tool } }
      : {};
    const sent = request(url, { method, headers, agent: false });
    sent.end(method === 'POST' ? JSON.stringify(body) : undefined);
    const [response] = (await once(sent, 'response')) as [IncomingMessage];
    await once(response.resume(), 'end');
    // The MCP recipe rejects with the status 200.
    if (response.statusCode === 429 || 'x-envoy-ratelimited' in response.headers) return false;
    expect(response.statusCode).toBe(status);
    return true;
  }

  /** Learns the descriptors from Envoy's calls. A tail misses the requests from before it has subscribed. */
  async observe(): Promise<void> {
    const { sample, limitName } = this.#recipe;
    const query = { listener: randomUUID(), target: { domain: this.#domain }, perSecond: 1000 };
    const tail = async () => {
      await this.send(sample);
      const { decisions = [] } = await callAdmin<{ decisions?: { counters: Counter[] }[] }>(
        'AdminService/Tail',
        query,
      );
      return decisions
        .flatMap(({ counters }) => counters)
        .filter(({ displayName }) => displayName && displayName === (limitName ?? displayName))
        .map(({ target }) => target.entries.filter(({ key }) => !key.startsWith('weir_')));
    };
    const seen = await until(tail, ({ length }) => length > 0);
    this.descriptors = [
      ...new Map(seen.map((entries) => [formatEntries(entries), entries])).values(),
    ];
  }

  /** The entry that an operator would block. If the recipe does not tell clients apart, it is the shared entry. */
  get client(): Entry {
    const entries = this.descriptors.flat();
    return entries.find(({ key }) => key in CLIENT_KEYS) ?? (entries[0] as Entry);
  }

  /** Runs a row with this recipe's domain and client. `target` replaces the row's descriptor or rule. */
  async run(title: string, target?: string): Promise<{ code: number; text: string }> {
    const { key, value } = this.client;
    const words: Record<string, string> = {
      shop: this.#domain,
      ...(target !== undefined && { user: target }),
      'user=eve': target ?? `${key}=${value}`,
      '*=eve': `*=${value}`,
    };
    const args = (COMMANDS.get(title) ?? []).map((word) => words[word] ?? word);
    const [code, ...lines] = await runAdminCli({ ADMIN_PORT }, args);
    return { code, text: lines.join('\n') };
  }

  async apply(title: string, target?: string): Promise<string> {
    const { code, text } = await this.run(title, target);
    expect(code, `${title}: ${text}`).toBe(0);
    return text;
  }

  /** Returns the target's counters, including those that it shares. */
  async readCounters(): Promise<Counter[]> {
    const read = (entries: Entry[]) =>
      callAdmin<{ counters: Counter[] }>('AdminService/GetCounters', {
        target: { domain: this.#domain, entries },
      });
    return (await Promise.all(this.descriptors.map(read))).flatMap(({ counters }) => counters);
  }

  /** Returns the counts, and the numbers of an invoice. */
  async readSpending() {
    const counts = (await this.readCounters()).map(({ used = 0 }) => used);
    const limit = /.*name: (\S+).*keep_periods/s.exec(
      this.#recipe.limits.replaceAll(',', ' '),
    )?.[1];
    if (limit === undefined) return { counts };
    const { usages } = await callAdmin<{ usages: Usage[] }>('UsageService/ListUsage', {
      limit,
      domain: this.#domain,
    });
    const own = usages.find(({ descriptor }) => descriptor.includes(this.client.value)) as Usage;
    return { counts, billed: own.allowed, included: own.limit };
  }

  /** Gives both clients their whole quota. */
  async resetCounters(): Promise<void> {
    if (this.#recipe.sample.allowed === 0) return;
    const others = this.descriptors.map((entries) =>
      entries.map(({ key, value }) => ({ key, value: CLIENT_KEYS[key] ?? value })),
    );
    for (const entries of [...this.descriptors, ...others]) {
      const target = { domain: this.#domain, entries };
      await callAdmin('AdminService/CreditCounters', {
        target,
        all: true,
        by: 'test',
        reason: 'test',
      });
    }
  }
}

/** Returns the targets that the refusal of a nested key recommends: the descriptor that Envoy sends, and the value. */
function readAdvice(site: Site, refusal: string): string[] {
  const advised = refusal.slice(refusal.indexOf('such as')).match(/(?<= ')\S+(?=')/g) ?? [];
  const isAdvised = (sent: string) =>
    advised.some((text) =>
      new RegExp(`^${text.replace('*', '\\*').replace('VALUE', '[^,]+')}$`).test(sent),
    );
  const targets = [formatEntries(site.descriptors[0] ?? []), `*=${site.client.value}`];
  expect(targets.filter(isAdvised), refusal).toEqual(targets);
  return targets;
}

async function checkAction(
  site: Site,
  sample: Sample,
  action: Action,
  target?: string,
): Promise<void> {
  const { set, undo, rejects } = action;
  const label = `${set} ${target ?? ''}`;
  const bystander = toBystander(sample);
  // The recipe with a limit of 0 rejects the target anyway, and has no limit for the bystander.
  const isBanned = sample.allowed === 0;
  await site.resetCounters();
  await site.send(sample);
  const before = await site.readSpending();
  const { code, text } = await site.run(set, target);
  if (code !== 0 && target === undefined) {
    for (const advised of readAdvice(site, text)) await checkAction(site, sample, action, advised);
    return;
  }
  expect(code, text).toBe(0);

  const tooMany = sample.allowed + 1;
  expect(await site.send(sample, tooMany), `${label}: the target`).toBe(
    rejects === 'no one' ? tooMany : 0,
  );
  expect(await site.readSpending(), `${label}: the spending`).toEqual(before);
  const isShared = !(site.client.key in CLIENT_KEYS);
  // The crawler's recipe has no limit for a browser either.
  const isLimited = !isBanned && !('user-agent' in sample.headers);
  const isRejected = rejects === 'everyone' ? isLimited : rejects === 'target' && isShared;
  expect(await site.send(bystander), `${label}: the bystander`).toBe(isRejected ? 0 : 1);

  const during = await site.readSpending();
  await site.apply(undo, target);
  expect(await site.readSpending(), `${undo}: the spending`).toEqual(during);
  expect(await site.send(sample), `${undo}: the target`).toBe(isBanned ? 0 : 1);
  // A request counts again, except on a limit of 0. A slot has been released by now.
  if (isBanned) expect(await site.readSpending(), undo).toEqual(during);
  else if (!sample.isConcurrent) expect(await site.readSpending(), undo).not.toEqual(during);
}

/** Raises each of the target's limits, by the name that `weir top` and the refusal of a wrong name show. */
async function checkRaise(site: Site, sample: Sample): Promise<void> {
  const readCapacities = async () =>
    (await site.readCounters()).map(({ capacity = 0 }) => capacity);
  await site.resetCounters();
  const before = await readCapacities();
  for (const { displayName } of await site.readCounters()) {
    // A name such as `route=login,user` is also a descriptor, so the command warns.
    const advised = /use the target '?([^'\s]+)/.exec(
      await site.apply(RAISE.set, displayName),
    )?.[1];
    if (advised !== undefined) await site.apply(RAISE.set, advised);
  }
  expect(await readCapacities()).toEqual(before.map((capacity) => 10 * capacity));
  const tooMany = sample.allowed + 1;
  expect(await site.send(sample, tooMany)).toBe(sample.allowed === 0 ? 0 : tooMany);
  expect(await site.send(toBystander(sample))).toBe(1);

  await site.apply(RAISE.undo);
  expect(await readCapacities()).toEqual(before);
  expect(await site.send(sample), 'the counts are kept').toBe(sample.isConcurrent ? 1 : 0);
}

test('every row of the emergency tables is tested', () => {
  const tested = [RAISE, ...ACTIONS].flatMap(({ set, undo }) => [set, undo]);
  expect(new Set(tested)).toEqual(new Set(COMMANDS.keys()));
});

describeWithEnvoy('the emergency actions', (envoyPath) => {
  const gateway = new Gateway(envoyPath, {
    recipes: RECIPES,
    env: { ADMIN_PORT, REDIS_URL: `127.0.0.1:${REDIS_PORT}`, REDIS_TIMEOUT: '20s' },
    async startApplication(resources) {
      resources.use(await startRedis({ port: REDIS_PORT }));
      return await startApplication(resources);
    },
    // The test acts as a front proxy that supplies the bystander's address.
    adaptListener(listener) {
      getConnectionConfig(listener).xff_num_trusted_hops = 1;
    },
  });

  test.each(RECIPES)('$title', async (recipe) => {
    // An override of every domain must not fail the later recipes too.
    onTestFailed(async () => {
      await runAdminCli({ ADMIN_PORT }, ['override', 'clear', '*', '--all', '--reason=test']);
    });
    const site = new Site(gateway, recipe);
    await site.observe();
    for (const action of ACTIONS) await checkAction(site, recipe.sample, action);
    await checkRaise(site, recipe.sample);
  });

  test.each([
    { set: 'Block a client', undo: 'Unblock the client', allowed: 0 },
    { set: 'Reject all rate-limited traffic', undo: "Clear the domain's mode", allowed: 1 },
  ])('$set allows $allowed of 1 exempt request', async ({ set, undo, allowed }) => {
    const recipe = findRecipe('Exempt internal traffic');
    const headers = { ...recipe.sample.headers, 'x-forwarded-for': '10.1.2.3' };
    const site = new Site(gateway, recipe);
    await site.observe();
    await site.apply(set);
    expect(await site.send({ ...recipe.sample, headers })).toBe(allowed);
    await site.apply(undo);
  });
});
