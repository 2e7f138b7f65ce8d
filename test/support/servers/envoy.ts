/** A real Envoy that runs as a child process, on ports that it picks itself. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Child, until } from '../child.ts';
import type { Bootstrap } from './envoy-bootstrap.ts';

export interface HttpResponse {
  readonly status: number;
  readonly headers: Headers;
  readonly body: string;
}

interface ListenersResponse {
  listener_statuses: { name: string; local_address: { socket_address: { port_value: number } } }[];
}

export class Envoy {
  readonly child: Child;
  readonly #dir: string;
  /** The URL of the admin interface, without a trailing slash. */
  admin = '';
  /** The URL of the first listener, without a trailing slash. */
  url = '';
  /** The URL of each listener by name. */
  readonly urls = new Map<string, string>();

  private constructor(child: Child, dir: string) {
    this.child = child;
    this.#dir = dir;
  }

  /** Resolves when the listeners are open and the clusters have completed their first health checks. */
  static async start(program: string, bootstrap: Bootstrap): Promise<Envoy> {
    const dir = mkdtempSync(join(tmpdir(), 'weir-envoy-'));
    writeFileSync(join(dir, 'bootstrap.json'), JSON.stringify(bootstrap));
    const adminPath = join(dir, 'admin-address');
    const options = {
      'config-path': join(dir, 'bootstrap.json'),
      'admin-address-path': adminPath,
      concurrency: '2',
      'log-level': 'warning',
      'file-flush-interval-msec': '20',
    };
    const child = new Child({
      command: [
        program,
        '--disable-hot-restart',
        ...Object.entries(options).flatMap(([name, value]) => [`--${name}`, value]),
      ],
      env: { PATH: process.env['PATH'] },
    });
    const envoy = new Envoy(child, dir);
    await child.ready(async () => {
      envoy.admin = `http://${readFileSync(adminPath, 'utf8')}`;
      return (await fetch(`${envoy.admin}/ready`)).ok;
    });
    const listeners = (await envoy.#fetchAdminJson('/listeners?format=json')) as ListenersResponse;
    for (const { name, local_address } of listeners.listener_statuses) {
      envoy.urls.set(name, `http://127.0.0.1:${local_address.socket_address.port_value}`);
    }
    envoy.url = envoy.urls.values().next().value as string;
    return envoy;
  }

  async get(path: string, headers: Record<string, string> = {}): Promise<HttpResponse> {
    const response = await fetch(this.url + path, { headers });
    return { status: response.status, headers: response.headers, body: await response.text() };
  }

  /** Sends `count` sequential requests and returns their statuses. */
  async statuses(
    count: number,
    path: string,
    headers: Record<string, string> = {},
  ): Promise<number[]> {
    const statuses: number[] = [];
    for (let i = 0; i < count; i++) statuses.push((await this.get(path, headers)).status);
    return statuses;
  }

  /** Returns a counter or gauge by its full name, or 0 if it does not exist yet. */
  async stat(name: string): Promise<number> {
    const filter = `^${name.replaceAll(/[.|]/g, '\\$&')}$`;
    const path = `/stats?format=json&filter=${encodeURIComponent(filter)}`;
    const response = (await this.#fetchAdminJson(path)) as {
      stats: { name: string; value?: number }[];
    };
    return response.stats.find((stat) => stat.name === name)?.value ?? 0;
  }

  /** Polls a statistic until it matches. On timeout, rejects with the last value. */
  async waitForStat(name: string, matches: (value: number) => boolean): Promise<number> {
    return until(() => this.stat(name), matches);
  }

  /** Returns Envoy's metrics in the Prometheus format. */
  async prometheus(): Promise<string> {
    return (await fetch(`${this.admin}/stats/prometheus`)).text();
  }

  async #fetchAdminJson(path: string): Promise<unknown> {
    return (await fetch(this.admin + path)).json();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.child.stop('SIGKILL');
    rmSync(this.#dir, { recursive: true, force: true });
  }
}
