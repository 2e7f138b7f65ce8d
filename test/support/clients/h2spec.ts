/** Runs h2spec, the HTTP/2 conformance suite. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';

const run = promisify(execFile);
/** The suite takes about a second, or much longer if it has to wait for the server. */
const RUN_MS_MAX = 120_000;
/** How long h2spec waits for a frame. Its default of 2 s is too short for a busy machine. */
const REPLY_SECONDS_MAX = 20;

export interface H2specReport {
  /** `145 tests, 145 passed, 0 skipped, 0 failed` */
  readonly summary: string;
  /** The failure section of h2spec's output. */
  readonly failures: string;
}

export interface H2specTarget {
  readonly port: number;
  readonly path: string;
  /** Connects with TLS, without verifying the certificate. */
  readonly isTls?: boolean;
}

/** Runs one section of the suite: `generic`, `http2` or `hpack`. An empty string runs all sections. */
export async function runH2spec(
  program: string,
  section: string,
  { port, path, isTls = false }: H2specTarget,
): Promise<H2specReport> {
  const args = ['-h', '127.0.0.1', '-p', String(port), '-P', path, '-o', String(REPLY_SECONDS_MAX)];
  if (isTls) args.push('-t', '-k');
  if (section !== '') args.push(section);
  // h2spec exits with 1 if a test fails. The summary still reports the results.
  const { stdout } = await run(program, args, { timeout: RUN_MS_MAX }).catch(
    (error: { stdout: string }) => error,
  );
  const failures = stdout.split('Failures:')[1] ?? '';
  return { summary: /\d+ tests, .*/.exec(stdout)?.[0] ?? stdout, failures };
}
