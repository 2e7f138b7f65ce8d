/** A child process of a test. Its output is captured for error messages, and it never outlives the test process. */
import { type ChildProcess, spawn } from 'node:child_process';
import { EVENT_MS_MAX, pause } from './waiting.ts';

export { EVENT_MS_MAX, pause, until } from './waiting.ts';

/** Large enough for a whole test's log. */
const OUTPUT_BYTES_MAX = 4_000_000;

export interface Exit {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

export interface ChildOptions {
  readonly command: readonly string[];
  readonly env: NodeJS.ProcessEnv;
  /** Defaults to the working directory of the tests. */
  readonly cwd?: string;
}

const running = new Set<ChildProcess>();
process.on('exit', killChildren);
// Vitest stops a timed-out test process with SIGTERM, which does not emit 'exit' by default.
process.once('SIGTERM', () => process.exit());

/** Kills the processes that a timed-out test left behind. */
export function killChildren(): void {
  for (const child of running) child.kill('SIGKILL');
}

export class Child {
  readonly #process: ChildProcess;
  readonly #name: string;
  #output = '';
  #exit: Exit | null = null;
  /** Resolves when the process has exited and its output is complete. */
  readonly exited: Promise<Exit>;

  constructor(options: ChildOptions) {
    const [file, ...args] = options.command as [string, ...string[]];
    this.#name = file.split('/').at(-1) as string;
    // With its default HOST, Weir would tell its siblings to send hits to this machine's network address.
    const env = { HOST: '127.0.0.1', ...options.env };
    const { cwd } = options;
    this.#process = spawn(file, args, { env, cwd, stdio: ['ignore', 'pipe', 'pipe'] });
    running.add(this.#process);
    for (const stream of [this.#process.stdout, this.#process.stderr]) {
      stream?.setEncoding('utf8').on('data', (text: string) => {
        if (this.#output.length < OUTPUT_BYTES_MAX) this.#output += text;
      });
    }
    this.exited = new Promise((resolve) => {
      const onExit = (code: number | null, signal: NodeJS.Signals | null): void => {
        running.delete(this.#process);
        this.#exit = { code, signal };
        resolve(this.#exit);
      };
      this.#process.once('close', onExit);
      this.#process.once('error', (error) => {
        this.#output += String(error);
        onExit(null, null);
      });
    });
  }

  get pid(): number {
    return this.#process.pid as number;
  }

  /** The combined stdout and stderr so far. */
  get output(): string {
    return this.#output;
  }

  /** Closes the stdout and stderr pipes. */
  closeLog(): void {
    this.#process.stdout?.destroy();
    this.#process.stderr?.destroy();
  }

  signal(signal: NodeJS.Signals): void {
    this.#process.kill(signal);
  }

  /** Polls until `isReady` returns true. Rejects if the process exits first, or after `deadlineMs`. */
  async ready(isReady: () => Promise<boolean>, deadlineMs = EVENT_MS_MAX): Promise<void> {
    const deadline = performance.now() + deadlineMs;
    while (!(await isReady().catch(() => false))) {
      if (this.#exit !== null) throw this.#createError(`exited with ${JSON.stringify(this.#exit)}`);
      if (performance.now() > deadline)
        throw this.#createError(`was not ready in ${deadlineMs} ms`);
      await pause(20);
    }
  }

  /** Sends `signal` and waits for the process to exit. After `deadlineMs`, kills it and rejects. */
  async stop(signal: NodeJS.Signals = 'SIGTERM', deadlineMs = EVENT_MS_MAX): Promise<Exit> {
    if (this.#exit !== null) return this.#exit;
    this.#process.kill(signal);
    const killTimer = setTimeout(() => this.#process.kill('SIGKILL'), deadlineMs);
    const exit = await this.exited;
    clearTimeout(killTimer);
    if (exit.signal === 'SIGKILL' && signal !== 'SIGKILL') {
      throw this.#createError(`did not stop on ${signal} in ${deadlineMs} ms`);
    }
    return exit;
  }

  #createError(problem: string): Error {
    return new Error(`${this.#name} ${problem}; output:\n${this.#output.slice(-4_000)}`);
  }
}
