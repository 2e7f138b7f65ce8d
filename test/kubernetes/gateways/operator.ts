/** An operator's shell, which runs the manual's commands as they are written. It never blocks the cluster's DNS server. */
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { delimiter, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { readCodeBlock } from '../../support/docs/code-blocks.ts';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
/** Each fixture gives the gateway's Service this address. */
export const GATEWAY_IP = '198.18.12.200';
const COMMAND_MS_MAX = 10 * 60_000;
const OUTPUT_BYTES_MAX = 2 ** 26;

export interface OperatorOptions {
  /** The page that `follow` reads, relative to docs/. */
  readonly guide?: string;
  readonly kubeconfig: string;
  /** Directories to add to the PATH. */
  readonly path: readonly string[];
  /** The one text in the commands that the test cannot use, and its replacement. */
  readonly replacement?: readonly [string, string];
}

export class Operator {
  readonly #options: OperatorOptions;
  readonly #env: NodeJS.ProcessEnv;

  constructor(options: OperatorOptions) {
    const { kubeconfig, path } = options;
    const HOME = dirname(kubeconfig);
    writeFileSync(join(HOME, '.curlrc'), `insecure\nconnect-to = "shop.example::${GATEWAY_IP}:"\n`);
    this.#options = options;
    this.#env = {
      HOME,
      KUBECONFIG: kubeconfig,
      PATH: [...path, process.env['PATH']].join(delimiter),
    };
  }

  /** Returns stdout. Rejects with the output at the first command that fails. */
  run(script: string, input = ''): Promise<string> {
    const { replacement } = this.#options;
    const args = [
      '-eo',
      'pipefail',
      '-c',
      replacement ? script.replaceAll(...replacement) : script,
    ];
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
    return this.run(`${setup}\n${readCodeBlock(this.#options.guide as string, text)}`);
  }

  /** Returns the status of each request, separated by spaces. */
  async send(count: number, url: string, user: string, flags = ''): Promise<string> {
    const curl = `curl -so /dev/null -w '%{http_code} ' -H 'x-user-id: ${user}' ${flags}`;
    return this.run(`${curl} '${url}?[1-${count}]'`);
  }
}
