/** A real Prometheus that runs the configuration in `monitoring/` against local ports. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parse } from 'yaml';
import { Child } from '../child.ts';
import { freePort } from '../free-ports.ts';

const CONFIG_DIR = fileURLToPath(new URL('../../../monitoring/prometheus/', import.meta.url));

const RULES = 'weir.rules.yml';

/** The fields of prometheus.yml that tests change. */
interface Configuration {
  global: { scrape_interval: string; evaluation_interval: string };
  alerting?: unknown;
  scrape_configs: { job_name: string; static_configs: { targets: string[] }[] }[];
}

export interface PrometheusOptions {
  /** `host:port` targets by job. Every job in the file must be listed. */
  readonly targets: Readonly<Record<string, readonly string[]>>;
  readonly interval: string;
}

export interface Sample {
  readonly labels: Readonly<Record<string, string>>;
  readonly value: number;
}

export class Prometheus {
  readonly url: string;
  readonly #child: Child;
  readonly #folder: string;

  private constructor(url: string, child: Child, folder: string) {
    this.url = url;
    this.#child = child;
    this.#folder = folder;
  }

  /** Resolves when Prometheus is ready. It evaluates the shipped rules at the scrape interval. */
  static async start(program: string, options: PrometheusOptions): Promise<Prometheus> {
    const folder = mkdtempSync(join(tmpdir(), 'weir-prometheus-'));
    const config = join(folder, 'prometheus.yml');
    // JSON is valid YAML.
    writeFileSync(config, JSON.stringify(buildConfig(options)));
    writeFileSync(join(folder, RULES), JSON.stringify(readRulesWithoutIntervals()));
    const address = `127.0.0.1:${await freePort()}`;
    const flags = {
      'config.file': config,
      'storage.tsdb.path': join(folder, 'data'),
      'storage.tsdb.retention.time': '31d',
      'web.listen-address': address,
      'log.level': 'warn',
    };
    const child = new Child({
      command: [program, ...Object.entries(flags).map(([name, value]) => `--${name}=${value}`)],
      env: { PATH: process.env['PATH'] },
    });
    const prometheus = new Prometheus(`http://${address}`, child, folder);
    try {
      await child.ready(async () => (await fetch(`${prometheus.url}/-/ready`)).ok);
      return prometheus;
    } catch (error) {
      await prometheus[Symbol.asyncDispose]();
      throw error;
    }
  }

  /** Runs an instant query. Rejects with the Prometheus error if the expression cannot be evaluated. */
  async query(expression: string): Promise<Sample[]> {
    const body = new URLSearchParams({ query: expression });
    const response = await fetch(`${this.url}/api/v1/query`, { method: 'POST', body });
    const parsed = (await response.json()) as QueryResponse;
    if (parsed.status !== 'success') throw new Error(`${parsed.error}: ${expression}`);
    return parsed.data.result.map(({ metric, value }) => ({
      labels: metric,
      value: Number(value[1]),
    }));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#child.stop('SIGKILL');
    rmSync(this.#folder, { recursive: true, force: true });
  }
}

type QueryResponse =
  | { readonly status: 'error'; readonly error: string }
  | {
      readonly status: 'success';
      readonly data: {
        readonly result: readonly {
          readonly metric: Record<string, string>;
          readonly value: readonly [number, string];
        }[];
      };
    };

function buildConfig({ targets, interval }: PrometheusOptions): Configuration {
  const config = parse(readFileSync(`${CONFIG_DIR}prometheus.yml`, 'utf8')) as Configuration;
  config.global = { scrape_interval: interval, evaluation_interval: interval };
  delete config.alerting;
  for (const job of config.scrape_configs) {
    const jobTargets = targets[job.job_name];
    if (jobTargets === undefined) throw new Error(`no target for the job ${job.job_name}`);
    job.static_configs = [{ targets: [...jobTargets] }];
  }
  return config;
}

/** Removes the per-group intervals, some of which are several minutes long. */
function readRulesWithoutIntervals(): object {
  const { groups } = parse(readFileSync(CONFIG_DIR + RULES, 'utf8')) as { groups: object[] };
  return { groups: groups.map((group) => ({ ...group, interval: undefined })) };
}
