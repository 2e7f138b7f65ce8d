/**
 * The shared fixture of the Envoy tests: Weir with the limits of `envoy/limits`, and Envoy with one of the bootstraps.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { expect } from 'vitest';
import { Envoy } from '../../support/servers/envoy.ts';
import {
  type Bootstrap,
  type ClusterPorts,
  createTestBootstrap,
  ENVOY_DIR,
  type TestBootstrapOptions,
} from '../../support/servers/envoy-bootstrap.ts';
import { Upstream } from '../../support/servers/upstream.ts';
import { type Service, type ServiceOptions, startService } from '../../support/service.ts';

const LIMITS_DIR = `${ENVOY_DIR}limits/`;

export const SHIPPED_LIMITS: Readonly<Record<string, string>> = Object.fromEntries(
  readdirSync(LIMITS_DIR).map((name) => [name, readFileSync(LIMITS_DIR + name, 'utf8')]),
);

/** The number of calls that Envoy has made to Weir. */
export const CALLS = 'cluster.weir.upstream_rq_total';

/** The applications by cluster name. The caller disposes of them. */
type Upstreams = Readonly<Record<string, Pick<Upstream, 'port'>>>;

interface EnvoyOptions extends TestBootstrapOptions {
  readonly envoyPath: string;
  /** A file of `envoy/`. Defaults to basic.yaml. */
  readonly bootstrap?: string;
  /** The name of Weir's cluster in Envoy's statistics, if `adapt` changes it. */
  readonly weirStatName?: string | undefined;
  /** Changes the bootstrap before Envoy gets it. */
  readonly adapt?: (bootstrap: Bootstrap) => void;
}

export interface EnvoyFixtureOptions
  extends EnvoyOptions,
    Pick<ServiceOptions, 'env' | 'redisPort'> {
  /** Defaults to an application that responds with 200. */
  readonly upstreams?: Upstreams;
  /** Limits files that add to or replace those of `envoy/limits`. */
  readonly files?: ServiceOptions['files'];
}

export type EnvoyFixture = Awaited<ReturnType<typeof startEnvoyFixture>>;

export async function startEnvoy(
  replicas: readonly Service[],
  upstreams: Upstreams,
  options: EnvoyOptions,
): Promise<Envoy> {
  const ports: ClusterPorts = {
    weir: replicas.map((replica) => replica.ports.grpc),
    ...Object.fromEntries(Object.entries(upstreams).map(([name, { port }]) => [name, [port]])),
  };
  const bootstrap = createTestBootstrap(options.bootstrap ?? 'basic.yaml', ports, options);
  options.adapt?.(bootstrap);
  const envoy = await Envoy.start(options.envoyPath, bootstrap);
  // Envoy fails open until its first health check succeeds.
  const healthyStat = `cluster.${options.weirStatName ?? 'weir'}.membership_healthy`;
  await envoy.waitForStat(healthyStat, (healthy) => healthy === replicas.length);
  return envoy;
}

export async function startEnvoyFixture({
  files,
  env,
  redisPort,
  ...options
}: EnvoyFixtureOptions) {
  await using started = new AsyncDisposableStack();
  const upstreams = options.upstreams ?? { application: started.use(await Upstream.start()) };
  const service = await startService({ files: { ...SHIPPED_LIMITS, ...files }, env, redisPort });
  const envoy = started.use(await startEnvoy([started.use(service)], upstreams, options));
  const resources = started.move();
  return {
    envoy,
    service,
    /** Waits until a rule statistic such as `over_limit` equals `expected`. */
    async waitForRuleCount(count: string, domain: string, path: string, expected: number) {
      const sample = `ratelimit_service_rate_limit_${count}{domain="${domain}",key1="${path}"}`;
      await expect.poll(() => service.metric(sample), { message: sample }).toBe(expected);
    },
    [Symbol.asyncDispose]: () => resources.disposeAsync(),
  };
}

/** Waits for both calls of a request. Envoy reports a cost or a release after the response, and does not wait for it. */
export async function waitForReport(envoy: Envoy, callsBefore: number): Promise<void> {
  await envoy.waitForStat(CALLS, (now) => now === callsBefore + 2);
  await envoy.waitForStat('cluster.weir.upstream_rq_active', (now) => now === 0);
}

/** Returns a limits file for each recipe, with the recipe's own domain instead of `shop`. */
export function buildRecipeFiles(recipes: readonly { domain: string; limits: string }[]) {
  return Object.fromEntries(
    recipes.map(({ domain, limits }) => [
      `${domain}.yaml`,
      limits.replace('domain: shop', `domain: ${domain}`),
    ]),
  );
}

/** The shipped limits per year instead of per minute, so that no window ends during a test. */
export const YEARLY_LIMITS = Object.fromEntries(
  Object.entries(SHIPPED_LIMITS).map(([name, text]) => [
    name,
    text.replaceAll('unit: minute', 'unit: year'),
  ]),
);
