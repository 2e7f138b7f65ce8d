/** The real fleet behind Envoy, with what an incident or an operator can do to it. */
import { expect } from 'vitest';
import { buildLoadAssignment } from '../../support/servers/adapt-bootstrap.ts';
import { DistantLink } from '../../support/servers/distant-link.ts';
import type { Envoy } from '../../support/servers/envoy.ts';
import { type EnvoyOptions, type FleetOptions, type RealFleet, startFleet } from '../real-fleet.ts';

export const CLIENTS = 40;
/** No test uses up this limit, unless it lowers it. */
export const AMPLE = 1_000_000;

/** `perUser` and `top` are more text for the limit per user and for the file. The user `probe` may send one request. */
export const buildFile = (perUser: number | string = AMPLE, top = ''): string =>
  `domain: shop
${top}
descriptors:
  - { key: user, rate_limit: { name: users, unit: year, requests_per_unit: ${perUser} } }
  - { key: user, value: probe, rate_limit: { unit: year, requests_per_unit: 1 } }`;

/** Makes Envoy call these ports instead of the replicas' own. */
export const callPorts = (...ports: number[]): EnvoyOptions => ({
  cluster: { load_assignment: buildLoadAssignment('weir', ports) },
});

export class Scene {
  readonly resources = new AsyncDisposableStack();
  readonly fleet: RealFleet;
  readonly #envoyPath: string;
  #envoy: Envoy | null = null;

  private constructor(fleet: RealFleet, envoyPath: string) {
    this.fleet = this.resources.use(fleet);
    this.#envoyPath = envoyPath;
  }

  static async start(envoyPath: string, options: FleetOptions = {}): Promise<Scene> {
    return new Scene(await startFleet({ limits: buildFile(), ...options }), envoyPath);
  }

  get envoy(): Envoy {
    if (this.#envoy === null) throw new Error('Envoy has not been deployed');
    return this.#envoy;
  }

  /** Starts Envoy, or replaces it. */
  async deployEnvoy(options: EnvoyOptions = {}): Promise<void> {
    await this.#envoy?.[Symbol.asyncDispose]();
    this.#envoy = await this.fleet.addEnvoy(this.#envoyPath, options);
  }

  /** Sends one request for each client at once, and returns the statuses. */
  send(): Promise<number[]> {
    const clients = Array.from({ length: CLIENTS }, (_, n) => ({
      'x-user': `u${n}`,
      'x-forwarded-for': `192.0.2.${n}`,
    }));
    return Promise.all(clients.map(async (headers) => (await this.envoy.get('/', headers)).status));
  }

  /** Returns a port that leads to `port` over a slow network. */
  async delay(port: number, roundTripMs: number): Promise<number> {
    return this.resources.use(await DistantLink.start(port, roundTripMs)).port;
  }

  /** Runs commands that are joined by `&&`, each of which must succeed. */
  async run(commands: string): Promise<void> {
    for (const command of commands.split(' && '))
      expect(await this.fleet.a.run(command)).toMatch(/^0\n/);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.resources.disposeAsync();
  }
}
