/**
 * Confirms on a real Envoy and Weir that each reported mistake breaks the limit, and that its correction works.
 * A cheaper test is test/check/envoy/traffic.test.ts.
 */
import { once } from 'node:events';
import { Agent, get, type IncomingMessage } from 'node:http';
import { expect, test } from 'vitest';
import { describeWithEnvoy } from '../../support/programs.ts';
import { startApplication } from '../../support/servers/application.ts';
import { Envoy } from '../../support/servers/envoy.ts';
import { startService } from '../../support/service.ts';
import { ensureTimeInWindow } from '../../support/window.ts';
import { ITEM_MISTAKES } from './item-mistakes.ts';
import { LOOKALIKES } from './lookalikes.ts';
import { buildBootstrap, buildListener } from './support.ts';
import {
  getLimits,
  HEADERS,
  matchPath,
  REQUESTS,
  TRAFFIC_MISTAKES,
  type Variant,
} from './traffic-cases.ts';

const EXACT_PATH = matchPath({ safe_regex: { regex: '/api/[^/]+/export' } });
const RUNS: readonly (readonly [name: string, Variant, allowed: number])[] = [
  ...[...TRAFFIC_MISTAKES, ...ITEM_MISTAKES].flatMap(
    ({ name, broken, corrected, allowed = [REQUESTS, 3] as const }) => [
      [name, broken, allowed[0]] as const,
      [`${name}, corrected`, corrected, allowed[1]] as const,
    ],
  ),
  ...Object.entries(LOOKALIKES).map(([name, variant]) => [name, variant, 3] as const),
  ['a :path matcher', { ...EXACT_PATH, path: '/api/1/export' }, 3],
  ['a :path matcher and a query', { ...EXACT_PATH, path: '/api/1/export?a=1' }, REQUESTS],
];

/** Gives each run its own counters. */
const renameDomain = (value: object, index: number): string =>
  JSON.stringify(value).replaceAll('"domain":"shop"', `"domain":"run-${index}"`);

/** On one connection, Envoy sends a request's last call to Weir before it reads the next request. */
async function countAllowed(url: string, headers: Record<string, string>): Promise<number> {
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  let allowed = 0;
  for (let i = 0; i < REQUESTS; i++) {
    const [response] = (await once(get(url, { agent, headers }), 'response')) as [IncomingMessage];
    await once(response.resume(), 'end');
    expect([200, 429], url).toContain(response.statusCode);
    if (response.statusCode === 200) allowed++;
  }
  agent.destroy();
  return allowed;
}

describeWithEnvoy('the findings of weir check --envoy', (envoyPath) => {
  test('predict which requests Envoy allows', { timeout: 300_000 }, async () => {
    const application = await startApplication();
    await using service = await startService({
      files: Object.fromEntries(
        RUNS.map(([, variant], index) => [
          `${index}.yaml`,
          renameDomain(getLimits(variant), index),
        ]),
      ),
    });
    const bootstrap = buildBootstrap({}, service.ports.grpc, application.port);
    bootstrap.static_resources.listeners = RUNS.map(([, variant], index) =>
      JSON.parse(renameDomain(buildListener(variant, String(index)), index)),
    );
    await using envoy = await Envoy.start(envoyPath, bootstrap);
    const results = [];
    for (const [index, [name, { path = '/api/orders', headers = HEADERS }]] of RUNS.entries()) {
      await ensureTimeInWindow(86_400, 30);
      results.push(`${name}: ${await countAllowed(envoy.urls.get(String(index)) + path, headers)}`);
    }
    expect(results).toEqual(RUNS.map(([name, , allowed]) => `${name}: ${allowed}`));
  });
});
