/** An operator's shell, which runs the manual's commands as they are written. It never blocks the cluster's DNS server. */
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { readCodeBlock } from '../../support/docs/code-blocks.ts';
import { type Programs, PUBLISHED_CHART } from './programs.ts';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
/** The addresses of the Services in site.yaml and redis.yaml. */
export const GATEWAY_IP = '198.18.12.200';
export const REDIS_IP = '198.18.12.201';
const COMMAND_MS_MAX = 10 * 60_000;
const OUTPUT_BYTES_MAX = 2 ** 26;

export class Operator {
  readonly #chart: string;
  readonly #env: NodeJS.ProcessEnv;

  constructor({ bin, chart }: Programs, kubeconfig: string) {
    const HOME = dirname(kubeconfig);
    writeFileSync(join(HOME, '.curlrc'), `insecure\nconnect-to = "shop.example::${GATEWAY_IP}:"\n`);
    this.#chart = chart;
    this.#env = { HOME, KUBECONFIG: kubeconfig, PATH: `${bin}${delimiter}${process.env['PATH']}` };
  }

  /** Returns stdout. Rejects with the output at the first command that fails. */
  run(script: string, input = ''): Promise<string> {
    const args = ['-eo', 'pipefail', '-c', script.replaceAll(PUBLISHED_CHART, this.#chart)];
    const options = {
      cwd: ROOT,
      env: this.#env,
      timeout: COMMAND_MS_MAX,
      maxBuffer: OUTPUT_BYTES_MAX,
    };
    return new Promise((resolve, reject) => {
      const child = execFile('bash', args, options, (error, stdout, stderr) => {
        if (error === null) resolve(stdout.trim());
        else reject(new Error(`${script}\n${stdout}${stderr}`));
      });
      child.stdin?.on('error', () => {}).end(input);
    });
  }

  /** Runs the guide's first code block that contains `text`. `setup` sets the variables that the guide asks for. */
  follow(text: string, setup = ''): Promise<string> {
    return this.run(`${setup}\n${readCodeBlock('getting-started/envoy-gateway.md', text)}`);
  }

  /** Returns the status of each request, separated by spaces. */
  async send(count: number, url: string, user: string): Promise<string> {
    const curl = `curl -so /dev/null -w '%{http_code} ' -H 'x-user-id: ${user}'`;
    return this.run(`${curl} '${url}?[1-${count}]'`);
  }
}
