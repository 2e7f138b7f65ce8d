/** What curl shows and other clients hide: the challenge of Basic authentication, repeated headers, and a long wait. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { describeWithEnvoy } from '../../support/programs.ts';
import { getHttpFilters, type Listener } from '../../support/servers/envoy-listeners.ts';
import { KEEP_IDLE_CONNECTIONS } from '../../support/servers/upstream.ts';
import { Gateway } from './gateway.ts';
import { copyRecipe, findRecipe, RECIPES, type Recipe, selectRecipes } from './recipes.ts';
import { PAST_DEFAULTS_MS, shortenDefaultTimeouts } from './timeouts.ts';

const LOGINS = selectRecipes({
  'the recipe counts no failed logins': ({ sample }) => sample.headers['x-answer'] !== '401',
});
const BEFORE_AUTHENTICATION = RECIPES.filter(
  ({ envoy }) => envoy === null || envoy.includes('ratelimit/address'),
).map((recipe) => copyRecipe(recipe, 'with headers'));
const UPLOADS = RECIPES.filter(({ kind }) => kind === 'upload');
const REFUNDS = findRecipe('Refund server errors');
/** Envoy checks the request without credentials and the one with them, and then reports the failure. */
const CALLS_PER_WRONG_PASSWORD = 3;
const withBearer = (recipe: Recipe): Recipe => copyRecipe(recipe, 'with a Bearer challenge');

/** Obeys `x-answer`, `x-challenge` and `x-slow`, and otherwise requires Basic authentication on /login. */
function serve({ url, headers }: IncomingMessage, response: ServerResponse): void {
  const isRefused = url === '/login' && headers.authorization !== `Basic ${btoa('ann:right')}`;
  response.statusCode = Number(headers['x-answer'] ?? (isRefused ? 401 : 200));
  const challenge = 'x-answer' in headers ? headers['x-challenge'] : 'Basic realm="shop"';
  if (challenge !== undefined) response.setHeader('www-authenticate', challenge);
  setTimeout(() => response.end(), 'x-slow' in headers ? PAST_DEFAULTS_MS : 0);
}

async function startApplication(resources: AsyncDisposableStack): Promise<{ port: number }> {
  const server = createServer(KEEP_IDLE_CONNECTIONS, serve);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  resources.defer(() => server.close().closeAllConnections());
  return server.address() as AddressInfo;
}

function adaptListener(listener: Listener, { kind }: Recipe): void {
  if (kind === 'upload') shortenDefaultTimeouts(listener);
  for (const { name, typed_config } of getHttpFilters(listener))
    if (name.includes('ratelimit')) typed_config['enable_x_ratelimit_headers'] = 'DRAFT_VERSION_03';
}

describeWithEnvoy('curl', (envoyPath) => {
  const gateway = new Gateway(envoyPath, {
    recipes: [...LOGINS, ...LOGINS.map(withBearer), ...BEFORE_AUTHENTICATION, ...UPLOADS, REFUNDS],
    startApplication,
    env: { LIMIT_RESPONSE_HEADERS_ENABLED: 'true' },
    adaptListener,
  });

  /** Returns the status and the header lines of the last response. */
  async function curl(recipe: Recipe, headers: object, ...args: string[]) {
    const fields = Object.entries(headers).flatMap((field) => ['-H', field.join(': ')]);
    const url = gateway.getUrl(recipe) + recipe.sample.path;
    const all = ['-sS', '-o', '/dev/null', '-D', '-', ...fields, ...args, url];
    const { stdout } = await promisify(execFile)('curl', all);
    const [status = '', ...lines] = stdout.trim().split('\r\n\r\n').at(-1)?.split('\r\n') ?? [];
    return { status: Number(status.split(' ')[1]), lines };
  }

  test.each(LOGINS)('$title: only wrong Basic passwords start a lockout', async (recipe) => {
    const logIn = async (user: string) => (await curl(recipe, {}, '--anyauth', '-u', user)).status;
    for (let sent = 0; sent <= recipe.sample.allowed; sent++)
      expect(await logIn('ann:right')).toBe(200);
    for (let sent = 0; sent < recipe.sample.allowed; sent++)
      expect(await gateway.withReport(() => logIn('ann:wrong'), CALLS_PER_WRONG_PASSWORD)).toBe(
        401,
      );
    expect(await logIn('ann:right')).toBe(429);
  });

  test.each(LOGINS.map(withBearer))(
    '$title: a wrong password in the body counts, but not a Basic challenge without a realm',
    async (recipe) => {
      const challenge = { 'x-answer': 401, 'x-challenge': 'Basic' };
      for (let sent = 0; sent <= recipe.sample.allowed; sent++)
        expect((await curl(recipe, challenge)).status).toBe(401);
      const headers = { 'x-answer': 401, 'x-challenge': 'Bearer' };
      const logIn = async () => (await curl(recipe, headers, '-d', 'password=wrong')).status;
      for (let sent = 0; sent < recipe.sample.allowed; sent++)
        expect(await gateway.withReport(logIn)).toBe(401);
      expect(await logIn()).toBe(429);
    },
  );

  test.each(BEFORE_AUTHENTICATION)(
    '$title: only the last filter adds rate limit headers',
    async (recipe) => {
      const { headers, allowed, isReported } = recipe.sample;
      const send = () => curl(recipe, headers);
      for (let sent = 0; sent <= allowed; sent++) {
        const { lines } = await (isReported && sent < allowed ? gateway.withReport(send) : send());
        const remaining = Math.max(0, allowed - sent - 1);
        expect(lines.filter((line) => line.includes('ratelimit-remaining')).toSorted()).toEqual(
          recipe.title.includes('per-key')
            ? [`ratelimit-remaining: ${remaining}`, `x-ratelimit-remaining: ${remaining}`]
            : [],
        );
      }
    },
  );

  test('a 400, which Envoy maps to the gRPC status INTERNAL, is not refunded', async () => {
    const headers = { ...REFUNDS.sample.headers, 'x-answer': 400 };
    for (let sent = 0; sent < REFUNDS.sample.allowed; sent++)
      expect((await curl(REFUNDS, headers)).status).toBe(400);
    expect((await curl(REFUNDS, headers)).status).toBe(429);
  });

  test.each(UPLOADS)(
    "$title: a slow response outlasts Envoy's default idle timeout",
    async (recipe) => {
      const headers = { ...recipe.sample.headers, 'x-slow': 'true' };
      expect((await curl(recipe, headers, '-d', 'a small file')).status).toBe(200);
    },
  );
});
