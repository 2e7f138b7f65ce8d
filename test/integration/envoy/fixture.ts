/**
 * The shared fixture of the Envoy tests: Weir with the limits of `envoy/limits`, and Envoy with one of the bootstraps.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { until } from '../../support/child.ts';
import { Envoy } from '../../support/servers/envoy.ts';
import {
  type Bootstrap,
  type ClusterPorts,
  createTestBootstrap,
  ENVOY_DIR,
  type TestBootstrapOptions,
} from '../../support/servers/envoy-bootstrap.ts';
import type { Upstream } from '../../support/servers/upstream.ts';
import { type Service, type ServiceOptions, startService } from '../../support/service.ts';

const LIMITS_DIR = `${ENVOY_DIR}limits/`;

export const SHIPPED_LIMITS: Readonly<Record<string, string>> = Object.fromEntries(
  readdirSync(LIMITS_DIR).map((name) => [name, readFileSync(LIMITS_DIR + name, 'utf8')]),
);

export class EnvoyFixture {
  readonly envoy: Envoy;
  readonly service: Service;

  constructor(envoy: Envoy, service: Service) {
    this.envoy = envoy;
    this.service = service;
  }

  /** Returns a rule statistic such as `over_limit`, or 0 if it is absent. */
  ruleCount(count: string, domain: string, path: string): Promise<number> {
    const labels = `domain="${domain}",key1="${path}"`;
    return this.service.metric(`ratelimit_service_rate_limit_${count}{${labels}}`);
  }

  /** Waits until a rule statistic equals `expected`. */
  async waitForRuleCount(
    count: string,
    domain: string,
    path: string,
    expected: number,
  ): Promise<void> {
    const read = () => this.ruleCount(count, domain, path);
    await until(read, (value) => value === expected).catch((cause: unknown) => {
      throw new Error(`${count} of ${domain} ${path} is not ${expected}`, { cause });
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.envoy[Symbol.asyncDispose]();
    await this.service[Symbol.asyncDispose]();
  }
}

export interface EnvoyFixtureOptions extends TestBootstrapOptions {
  readonly envoyPath: string;
  /** A file of `envoy/`. */
  readonly bootstrap: string;
  /** The applications by cluster name. The caller disposes of them. */
  readonly upstreams: Readonly<Record<string, Pick<Upstream, 'port'>>>;
  readonly env?: ServiceOptions['env'];
  readonly redisPort?: number | undefined;
  /** Limits files that add to or replace those of `envoy/limits`. */
  readonly files?: ServiceOptions['files'];
  /** The name of Weir's cluster in Envoy's statistics, if `adapt` changes it. */
  readonly weirStatName?: string | undefined;
  /** Changes the bootstrap before Envoy gets it. */
  readonly adapt?: (bootstrap: Bootstrap) => void;
}

export async function startEnvoyFixture(options: EnvoyFixtureOptions): Promise<EnvoyFixture> {
  const service = await startService({
    files: { ...SHIPPED_LIMITS, ...options.files },
    env: options.env,
    redisPort: options.redisPort,
  });
  const upstreams = Object.entries(options.upstreams);
  const ports: ClusterPorts = {
    weir: [service.ports.grpc],
    ...Object.fromEntries(upstreams.map(([name, upstream]) => [name, [upstream.port]])),
  };
  const bootstrap = createTestBootstrap(options.bootstrap, ports, options);
  options.adapt?.(bootstrap);
  const envoy = await Envoy.start(options.envoyPath, bootstrap);
  // Envoy fails open until its first health check succeeds.
  const healthyStat = `cluster.${options.weirStatName ?? 'weir'}.membership_healthy`;
  await envoy.waitForStat(healthyStat, (healthy) => healthy === 1);
  return new EnvoyFixture(envoy, service);
}

/** The shipped limits per year instead of per minute, so that no window ends during a test. */
export const YEARLY_LIMITS = Object.fromEntries(
  Object.entries(SHIPPED_LIMITS).map(([name, text]) => [
    name,
    text.replaceAll('unit: minute', 'unit: year'),
  ]),
);
