/** Clients whose results show what a Redis outage does to them. Each calls a real Envoy. */
import { pause } from '../support/child.ts';
import type { Envoy } from '../support/servers/envoy.ts';
import type { Bootstrap } from '../support/servers/envoy-bootstrap.ts';
import { getConnectionConfig } from '../support/servers/envoy-listeners.ts';

export const WINDOW_MS = 10_000;
/** A sliding window counts a hit for up to 21/20 of its length. */
const SPAN_MS = 1.05 * WINDOW_MS;
const LOGIN_PAUSE_MS = 100;

const KINDS = ['fixed_window', 'sliding_window', 'token_bucket'].flatMap((algorithm) =>
  [10, 100].map((limit) => ({ algorithm, limit, name: `${algorithm}-${limit}` })),
);

/** The limit of `login` is that of the recipe for failed logins. */
export const LIMITS = `domain: shop
costs: upfront
descriptors:
  - { key: user, rate_limit: { unit: year, requests_per_unit: 60 } }
  - key: customer
    rate_limit: { name: billed, unit: year, requests_per_unit: 1000000, keep_periods: 1 }
  - key: login
    charge: all
    rate_limit: { unit: minute, unit_multiplier: 10, requests_per_unit: 5, algorithm: sliding_window, block_for: 1h }
${KINDS.map(
  ({ algorithm, limit, name }) => `  - key: user
    value: ${name}-*
    rate_limit: { unit: second, unit_multiplier: 10, requests_per_unit: ${limit}, algorithm: ${algorithm} }`,
).join('\n')}
`;

/** Checks `x-login` before each request, and reports one hit afterward if `x-failures` is 1. */
export function addLogins({ static_resources }: Bootstrap): void {
  const login = { request_headers: { header_name: 'x-login', descriptor_key: 'login' } };
  const reported = { generic_key: { descriptor_key: 'weir_cost', descriptor_value: 'reported' } };
  const perRoute = {
    '@type': 'type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimitPerRoute',
    rate_limits: [
      { actions: [login], hits_addend: { number: 0 } },
      {
        actions: [login, reported],
        hits_addend: { format: '%REQ(x-failures)%' },
        apply_on_stream_done: true,
      },
    ],
  };
  for (const listener of static_resources.listeners)
    getConnectionConfig(listener).route_config.virtual_hosts[0]!.routes.unshift({
      match: { prefix: '/login' },
      route: { cluster: 'application' },
      typed_per_filter_config: { 'envoy.filters.http.ratelimit': perRoute },
    });
}

/** Returns how many of the attempts reached the application. Each `true` is a wrong password. */
export async function logIn(envoy: Envoy, login: string, attempts: readonly boolean[]) {
  let allowed = 0;
  for (const isWrong of attempts) {
    const headers = { 'x-login': login, ...(isWrong && { 'x-failures': '1' }) };
    if ((await envoy.get('/login', headers)).status === 200) allowed += 1;
    await pause(LOGIN_PAUSE_MS);
  }
  return allowed;
}

interface Sent {
  readonly sentAt: number;
  readonly doneAt: number;
  readonly isAllowed: boolean;
}

export interface SteadyClient {
  readonly name: string;
  readonly limit: number;
  readonly percent: number;
  readonly requests: Sent[];
}

/** Sends 95% and 200% of every kind of limit through each Envoy, from now until `until` resolves. */
export async function runSteadyClients(
  envoys: Readonly<Record<string, Envoy>>,
  until: Promise<unknown>,
): Promise<SteadyClient[]> {
  const stopped = new AbortController();
  const runs = Object.entries(envoys).flatMap(([route, envoy]) =>
    KINDS.flatMap(({ name, limit }) =>
      [95, 200].map((percent) => {
        const client = { name: `${name}-${route}-${percent}`, limit, percent, requests: [] };
        return runClient(client, envoy, stopped.signal);
      }),
    ),
  );
  await until.finally(() => stopped.abort());
  return Promise.all(runs);
}

async function runClient(client: SteadyClient, envoy: Envoy, stopped: AbortSignal) {
  const gapMs = (WINDOW_MS * 100) / (client.limit * client.percent);
  const headers = { 'x-user': client.name, 'x-customer': 'acme' };
  const send = async (sentAt: number): Promise<void> => {
    const { status } = await envoy.get('/', headers);
    client.requests.push({ sentAt, doneAt: Date.now(), isAllowed: status === 200 });
  };
  const pending: Promise<void>[] = [];
  for (let dueAt = Date.now(); !stopped.aborted; dueAt += gapMs) {
    await pause(Math.max(0, dueAt - Date.now()));
    pending.push(send(Date.now()));
  }
  await Promise.all(pending);
  return client;
}

/** Counts rejections, except where delays bunched the requests so that a healthy Redis could have rejected one too. */
export function countLostRequests({ requests, limit }: SteadyClient): number {
  const allowed = requests.filter(({ isAllowed }) => isAllowed);
  const mayBeOver = ({ sentAt, doneAt }: Sent): boolean =>
    allowed.filter((hit) => hit.doneAt > sentAt - SPAN_MS && hit.sentAt <= doneAt).length >= limit;
  return requests.filter((request) => !request.isAllowed && !mayBeOver(request)).length;
}

/** Returns the allowed requests of whole windows from `from` on, as a percentage of the limit. */
export function measureAllowedPercent(client: SteadyClient, from: number, windows: number): number {
  const hits = client.requests.filter(
    ({ sentAt, isAllowed }) => isAllowed && sentAt >= from && sentAt < from + windows * WINDOW_MS,
  );
  return Math.round((100 * hits.length) / (windows * client.limit));
}
