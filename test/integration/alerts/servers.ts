/** Starts Prometheus and Alertmanager with the shipped files in a temporary directory. */
import { spawnSync } from 'node:child_process';
import { copyFileSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { MONITORING } from '../../monitoring/shipped.ts';
import { Child } from '../../support/child.ts';
import { freePort } from '../../support/free-ports.ts';
import { buildRoutes, buildRules, MINUTE_MS, type Variant } from './faster.ts';
import type { Sinks } from './sinks.ts';

/** The longest interval that the rules allow: 30 simulated seconds. */
const STEP_MS = MINUTE_MS / 2;
const INTERVAL = `${STEP_MS}ms`;
/** The longest alert window. */
const DAYS = 3;

class MonitoringServer {
  readonly address: string;
  readonly #child: Child;
  readonly #folder: string;

  constructor(address: string, child: Child, folder: string) {
    this.address = address;
    this.#child = child;
    this.#folder = folder;
  }

  async ready(): Promise<this> {
    await this.#child.ready(async () => (await fetch(`http://${this.address}/-/ready`)).ok);
    return this;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#child.stop('SIGKILL');
    rmSync(this.#folder, { recursive: true, force: true });
  }
}

async function start(
  program: string,
  folder: string,
  flags: Readonly<Record<string, string>>,
): Promise<MonitoringServer> {
  const address = `127.0.0.1:${await freePort()}`;
  const args = { ...flags, 'web.listen-address': address, 'log.level': 'warn' };
  const command = [program, ...Object.entries(args).map(([name, value]) => `--${name}=${value}`)];
  const env = { PATH: process.env['PATH'] };
  const server = new MonitoringServer(address, new Child({ command, env, cwd: folder }), folder);
  return server.ready();
}

export function startAlertmanager(
  program: string,
  sinks: Sinks,
  variant: Variant,
): Promise<MonitoringServer> {
  const folder = mkdtempSync(join(tmpdir(), 'weir-alertmanager-'));
  copyFileSync(join(MONITORING, 'alertmanager/weir.tmpl'), join(folder, 'weir.tmpl'));
  writeFileSync(join(folder, 'alertmanager.yml'), buildRoutes(sinks.url, variant));
  mkdirSync(join(folder, 'secrets'));
  writeFileSync(join(folder, 'secrets/webhook-url'), `${sinks.url}/webhook\n`);
  const otherSecrets = {
    'pagerduty-key': 'first-line',
    'pagerduty-second-line-key': 'second-line',
    'opsgenie-key': 'any',
    'slack-url': `${sinks.url}/slack`,
    'teams-url': `${sinks.url}/teams`,
  };
  for (const [name, text] of Object.entries(variant === 'webhook-only' ? {} : otherSecrets)) {
    writeFileSync(join(folder, 'secrets', name), text);
  }
  return start(program, folder, {
    'config.file': 'alertmanager.yml',
    'storage.path': 'data',
    'cluster.listen-address': '',
  });
}

/** `fleets` maps each job to its /metrics addresses. Each job gets its own rules. */
export function startPrometheus(
  program: string,
  fleets: Readonly<Record<string, readonly string[]>>,
  alertmanagers: readonly MonitoringServer[],
): Promise<MonitoringServer> {
  const folder = mkdtempSync(join(tmpdir(), 'weir-prometheus-'));
  const jobs = Object.keys(fleets);
  for (const job of jobs) writeFileSync(join(folder, `${job}.rules.yml`), buildRules(job));
  const config = {
    global: { scrape_interval: INTERVAL, evaluation_interval: INTERVAL },
    rule_files: ['*.rules.yml'],
    alerting: {
      alertmanagers: [
        { static_configs: [{ targets: alertmanagers.map(({ address }) => address) }] },
      ],
    },
    scrape_configs: jobs.map((job) => ({
      job_name: job,
      static_configs: [{ targets: fleets[job] }],
    })),
  };
  writeFileSync(join(folder, 'prometheus.yml'), JSON.stringify(config));
  writeHistory(program, folder, jobs);
  return start(program, folder, { 'config.file': 'prometheus.yml', 'storage.tsdb.path': 'data' });
}

/** Backfills three error-free simulated days. Otherwise a 10-minute incident would dominate the long windows. */
function writeHistory(program: string, folder: string, jobs: readonly string[]): void {
  const now = Date.now();
  const lines: string[] = [];
  const series = [
    ['weir_slo:requests:rate5m', 20],
    ['weir_slo:errors:rate5m', 0],
  ] as const;
  for (const [name, value] of series) {
    lines.push(`# TYPE ${name} gauge`);
    for (const job of jobs) {
      for (let timeMs = now - DAYS * 24 * 60 * MINUTE_MS; timeMs < now; timeMs += STEP_MS) {
        lines.push(`${name}{job="${job}",slo="exact"} ${value} ${timeMs / 1000}`);
      }
    }
  }
  const file = join(folder, 'history');
  writeFileSync(file, `${lines.join('\n')}\n# EOF\n`);
  const args = ['tsdb', 'create-blocks-from', 'openmetrics', file, join(folder, 'data')];
  const { status, stderr } = spawnSync(join(dirname(program), 'promtool'), args, {
    encoding: 'utf8',
  });
  if (status !== 0) throw new Error(`promtool: ${stderr}`);
}
