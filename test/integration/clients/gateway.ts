/** One Weir and one Envoy for a test file. Each recipe has its own listener and domain. */
import { afterAll, beforeAll, beforeEach } from 'vitest';
import type { Envoy } from '../../support/servers/envoy.ts';
import {
  type Bootstrap,
  lengthenTimeouts,
  readBootstrap,
} from '../../support/servers/envoy-bootstrap.ts';
import {
  applyRecipe,
  cloneListener,
  type Listener,
} from '../../support/servers/envoy-listeners.ts';
import type { Service } from '../../support/service.ts';
import { ensureTimeInWindow } from '../../support/window.ts';
import { buildRecipeFiles, CALLS, startEnvoyFixture } from '../envoy/fixture.ts';
import type { Recipe } from './recipes.ts';

/** Longer than one test takes. */
const ROOM_SECONDS = 30;
const IN_FLIGHT = 'cluster.weir.upstream_rq_active';

export interface GatewayOptions {
  readonly recipes: readonly Recipe[];
  /** Starts the upstream, and any other resource of the test file. */
  readonly startApplication: (resources: AsyncDisposableStack) => Promise<{ port: number }>;
  readonly env?: Readonly<Record<string, string>>;
  readonly adaptListener?: (listener: Listener, recipe: Recipe) => void;
  readonly adaptBootstrap?: (bootstrap: Bootstrap) => void;
}

export const toDomain = ({ title }: Recipe): string => title.replaceAll(/\W+/g, '-');

function buildListener(recipe: Recipe, basic: Listener): Listener {
  if (recipe.envoy === null) {
    const [starter] = lengthenTimeouts(readBootstrap('starter.yaml')).static_resources.listeners;
    return { ...cloneListener(toDomain(recipe), starter as Listener), address: basic.address };
  }
  const listener = cloneListener(toDomain(recipe), basic);
  // A fixed time keeps a test from spanning two periods of the day.
  const time = "timestamp('2026-01-01T12:00:00Z')";
  applyRecipe(listener, recipe.envoy.replaceAll('request.time', time));
  return listener;
}

export class Gateway {
  envoy!: Envoy;
  service!: Service;

  /** Starts before the tests of the enclosing `describe`, and stops after them. */
  constructor(envoyPath: string, options: GatewayOptions) {
    const { recipes, startApplication, env, adaptListener, adaptBootstrap } = options;
    const resources = new AsyncDisposableStack();
    const adapt = (bootstrap: Bootstrap): void => {
      const basic = bootstrap.static_resources.listeners[0] as Listener;
      bootstrap.static_resources.listeners = recipes.map((recipe) => {
        const listener = buildListener(recipe, basic);
        adaptListener?.(listener, recipe);
        return listener;
      });
      adaptBootstrap?.(bootstrap);
    };
    // A minute could end during a test.
    const files = buildRecipeFiles(
      recipes.map((recipe) => ({
        domain: toDomain(recipe),
        limits: recipe.limits.replaceAll('unit: minute', 'unit: day'),
      })),
    );
    beforeAll(async () => {
      const upstreams = { application: await startApplication(resources) };
      const fixture = await startEnvoyFixture({ envoyPath, upstreams, files, env, adapt });
      ({ envoy: this.envoy, service: this.service } = resources.use(fixture));
    });
    afterAll(() => resources.disposeAsync());
    // Every long window of the recipes ends on the hour.
    beforeEach(() => ensureTimeInWindow(3600, ROOM_SECONDS));
  }

  /** Returns the URL of the recipe's listener, without a trailing slash. */
  getUrl(recipe: Recipe): string {
    const url = this.envoy.urls.get(toDomain(recipe));
    if (url === undefined) throw new Error(`the gateway lacks the recipe '${recipe.title}'`);
    return url;
  }

  /** Runs a request after which Envoy reports a cost or a refund, and waits for that report. No other request may run. */
  async withReport<T>(send: () => Promise<T>, callsToWeir = 2): Promise<T> {
    const before = await this.envoy.stat(CALLS);
    const result = await send();
    await this.envoy.waitForStat(CALLS, (now) => now === before + callsToWeir);
    await this.envoy.waitForStat(IN_FLIGHT, (now) => now === 0);
    return result;
  }

  /** Waits for the last requests and their reports, which a later test would otherwise count as its own. */
  async waitUntilIdle(): Promise<void> {
    for (const gauge of ['http.http.downstream_rq_active', IN_FLIGHT])
      await this.envoy.waitForStat(gauge, (active) => active === 0);
  }
}
