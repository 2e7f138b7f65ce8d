/** A replica with Redis, and an operator who uses the CLI or the console's calls. */
import { expect } from 'vitest';
import { ADMIN_SERVICES } from '../../../src/admin/access/method-policies.ts';
import { type AdminReplicaOptions, startOwnRedis } from '../../support/admin-replica.ts';
import { parseCommand } from '../../support/docs/commands.ts';
import { startReplica } from '../../support/replica-pair.ts';

export const AUTHOR = { by: 'ann', reason: 'test' };

export const define = (...rules: string[]): string =>
  `domain: shop\ndescriptors:\n${rules.map((rule) => `  - { ${rule} }\n`).join('')}`;
export const daily = (fields = '', name = 'per-user'): string =>
  `rate_limit: { name: ${name}, unit: day, requests_per_unit: 5, plans: { pro: 15 }, ${fields} }`;
export const toTarget = (descriptor: string, rule = '') => ({
  domain: 'shop',
  rule,
  entries: descriptor
    .split(',')
    .map((entry) => ({ key: entry.split('=')[0], value: entry.split('=')[1] })),
});

/** The fields of any response. */
export interface Reply {
  readonly [field: string]: unknown;
  readonly effects: string[];
  readonly warnings: string[];
  readonly nextRequests: Record<string, unknown>[];
  readonly counters: Record<string, string>[];
  readonly overrides: Record<string, unknown>[];
}

export async function callAs(
  url: string,
  headers: object,
  method: string,
  request: object,
): Promise<Reply> {
  const service = ADMIN_SERVICES.find(({ methods }) => methods.some(({ name }) => name === method));
  const response = await fetch(new URL(`/${service?.typeName}/${method}`, url), {
    method: 'POST',
    headers: { 'content-type': 'application/json', ...headers },
    body: JSON.stringify(request),
  });
  return (await response.json()) as Reply;
}

export async function startOperator(
  limits: string,
  options: Omit<AdminReplicaOptions, 'files'> = {},
) {
  const redisPort = 'redisPort' in options ? options.redisPort : (await startOwnRedis()).port;
  const replica = await startReplica(limits, { windowSeconds: 86_400, ...options, redisPort });
  const run = async (line: string, code = 0): Promise<string> => {
    const [exitCode, ...lines] = await replica.weir(...parseCommand(line).args);
    expect(exitCode, `${line}\n${lines.join('\n')}`).toBe(code);
    return lines.join('\n');
  };
  return {
    ...replica,
    redisPort,
    run,
    change: (command: string, code = 0) => run(`weir ${command} --reason test`, code),
    /** Runs the only command that the output prints. */
    runPrinted: (output: string) => {
      const commands = output.match(/\bweir [a-z]+ [a-z]+ .* --reason \w+/g) ?? [];
      expect(commands, output).toHaveLength(1);
      return run(commands[0]!);
    },
    console: (method: string, request: object) =>
      callAs(replica.url, { 'weir-client': 'console' }, method, request),
  };
}
