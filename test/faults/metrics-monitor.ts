/** Polls the service's metrics and memory during a fault. */
import { until } from '../support/child.ts';
import type { Service } from '../support/service.ts';
import { PROFILE } from './profile.ts';

/** The maximum wait for locally allowed hits to be replayed. */
const SETTLED_MS_MAX = 60_000;

export class MetricsPage {
  readonly #lines: readonly string[];

  constructor(page: string) {
    this.#lines = page.split('\n');
  }

  /** Sums the samples that have all of these labels, each written as `mode="local"`. */
  sum(name: string, ...labels: readonly string[]): number {
    let sum = 0;
    for (const line of this.#lines) {
      if (!line.startsWith(`${name}{`) && !line.startsWith(`${name} `)) continue;
      if (labels.every((label) => line.includes(label))) sum += Number(line.split(' ').at(-1));
    }
    return sum;
  }

  get breakersOpen(): number {
    return this.#lines.filter((line) => /^weir_breaker_closed\{.*\} 0$/.test(line)).length;
  }
}

export interface Scrape {
  readonly atMs: number;
  readonly metrics: MetricsPage;
}

export class MetricsMonitor {
  readonly scrapes: Scrape[] = [];
  readonly #service: Service;
  readonly #timer: NodeJS.Timeout;
  #isScraping = false;
  #faultMs = Number.POSITIVE_INFINITY;

  private constructor(service: Service) {
    this.#service = service;
    this.#timer = setInterval(() => void this.#scrape(), PROFILE.pollIntervalMs);
  }

  /** Resolves after the first scrape. */
  static async start(service: Service): Promise<MetricsMonitor> {
    const monitor = new MetricsMonitor(service);
    await monitor.#scrape();
    return monitor;
  }

  async #scrape(): Promise<void> {
    if (this.#isScraping) return;
    this.#isScraping = true;
    const metrics = await this.#read().catch(() => null);
    this.#isScraping = false;
    if (metrics !== null) this.scrapes.push({ atMs: performance.now(), metrics });
  }

  async #read(): Promise<MetricsPage> {
    return new MetricsPage(await this.#service.get('metrics', '/metrics'));
  }

  /** Takes the last scrape once the replay is done and all breakers are closed, or immediately if `neverRecovers`. */
  async finish(neverRecovers: boolean): Promise<void> {
    clearInterval(this.#timer);
    const metrics = await until(
      () => this.#read(),
      (page) =>
        neverRecovers || (page.sum('weir_local_ledger_counters') === 0 && page.breakersOpen === 0),
      SETTLED_MS_MAX,
    );
    this.scrapes.push({ atMs: performance.now(), metrics });
  }

  get last(): MetricsPage {
    return (this.scrapes.at(-1) as Scrape).metrics;
  }

  /** The outcomes of the hits allowed locally since the first scrape. */
  get local(): { replayed: number; confirmed: number; lost: number; unknown: number } {
    const [replayed = 0, confirmed = 0, lost = 0, unknown = 0] = [
      'replayed',
      'confirmed',
      'lost',
      'unknown',
    ].map((name) => this.#added(`weir_local_hits_${name}_total`));
    return { replayed, confirmed, lost, unknown };
  }

  #added(name: string): number {
    return this.last.sum(name) - (this.scrapes[0] as Scrape).metrics.sum(name);
  }

  beginFault(): void {
    this.#faultMs = performance.now();
  }

  /** Resident bytes: the peak before the fault, the peak after it began, and the final value. */
  get memory(): { readonly before: number; readonly most: number; readonly end: number } {
    const most = (predicate: (scrape: Scrape) => boolean): number =>
      Math.max(...this.scrapes.filter(predicate).map(residentBytes));
    return {
      before: most(({ atMs }) => atMs <= this.#faultMs),
      most: most(({ atMs }) => atMs > this.#faultMs),
      end: residentBytes(this.scrapes.at(-1) as Scrape),
    };
  }

  get growthBytes(): number {
    const { before, most } = this.memory;
    return most - before;
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
  }
}

function residentBytes({ metrics }: Scrape): number {
  return metrics.sum('process_resident_memory_bytes');
}
