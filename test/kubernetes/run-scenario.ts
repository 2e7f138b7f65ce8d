import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { expect } from 'vitest';
import { ISOLATION_PREFIX } from '../support/isolation.ts';
import type { Manifest } from './cluster.ts';

const KUBECACHEDIR = fileURLToPath(new URL('../../.cache/kubernetes/kubectl', import.meta.url));

/** Runs a script that starts a cluster in its own namespaces, and returns the JSON that it prints. */
export async function runScenario(
  script: string,
  argument: unknown,
  timeoutMs: number,
): Promise<Manifest> {
  const [program, ...args] = [
    ...ISOLATION_PREFIX,
    process.execPath,
    script,
    JSON.stringify(argument),
  ];
  const child = spawn(program, args, {
    stdio: ['ignore', 'pipe', 'inherit'],
    env: { ...process.env, KUBECACHEDIR },
    timeout: timeoutMs,
    killSignal: 'SIGKILL',
  });
  const [printed, [code]] = await Promise.all([text(child.stdout), once(child, 'exit')]);
  expect(code).toBe(0);
  return JSON.parse(printed);
}
