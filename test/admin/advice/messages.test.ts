/**
 * A command's message is true of the traffic. Each case runs a command and then sends requests. Without a warning, the
 * command must have the effect that it states. With a warning, it must not. The cases list the accepted exceptions.
 * They concern whether requests match a target. ../verdicts tests what a client that matches gets.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { startAdminReplica } from '../../support/admin-replica.ts';
import { parseCommand } from '../../support/docs/commands.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { formatRequest } from '../../support/replica-pair.ts';
import { CASES, type Case, FILES } from './cases.ts';

/** A command in a message ends with the line or with its clause. */
const PRINTED_COMMAND = /\bweir [a-z]+ [a-z]+.*?(?=$|, | lifts it)/gm;
const WARNING = /^warning: /;

let redis: Awaited<ReturnType<typeof startRedis>>;
let folder: string;
let replicas = 0;

beforeAll(async () => {
  redis = await startRedis();
  folder = mkdtempSync(join(tmpdir(), 'weir-'));
  for (const [name, text] of Object.entries(FILES)) writeFileSync(join(folder, name), text);
});

afterAll(async () => {
  rmSync(folder, { recursive: true });
  await redis[Symbol.asyncDispose]();
});

function resolveFile(word: string): string {
  return word in FILES ? join(folder, word) : word;
}

async function start({ limits, env = {} }: Case) {
  const texts = [limits].flat();
  const domain = /^domain: (.+)/m.exec(texts[0]!)![1]!;
  const replica = await startAdminReplica({
    files: Object.fromEntries(texts.map((text, index) => [`${index}.yaml`, text])),
    redisPort: redis.port,
    env: {
      CACHE_KEY_PREFIX: `${++replicas}:`,
      ...Object.fromEntries(Object.entries(env).map(([name, value]) => [name, resolveFile(value)])),
    },
  });
  const run = async (line: string): Promise<string[]> => {
    const args = parseCommand(line).args.map(resolveFile);
    const [code, ...lines] = await replica.weir(...args);
    expect(code, `${line}\n${lines.join('\n')}`).toBe(0);
    return lines.flatMap((text) => text.split('\n'));
  };
  const countAllowed = async (request: string, times: number): Promise<number> => {
    let allowed = 0;
    for (let sent = 0; sent < times; sent++)
      if ((await replica.json(formatRequest(domain, request))).status === 200) allowed += 1;
    return allowed;
  };
  return { run, countAllowed, change: (line: string) => run(`${line} --reason test`) };
}

/** Returns how many requests the message allows. Null stands for some, as after an unblock or a reset. */
function readStatedLimit(message: string): number | null {
  const limit = /(\d+)\/\w+ instead of/.exec(message)?.[1];
  if (limit !== undefined) return Number(limit);
  return /is rejected$|→ blocked$/m.test(message) ? 0 : null;
}

async function check(given: Case): Promise<void> {
  const { earlier = [], command, request, bystander, warning, exception } = given;
  const { run, change, countAllowed } = await start(given);
  for (const step of earlier)
    await (step.startsWith('weir ') ? change(step) : countAllowed(step, 1));

  const lines = await change(command);
  const warnings = lines.filter((line) => WARNING.test(line));
  expect(warnings.map((line) => line.replace(WARNING, ''))).toEqual(
    warning === undefined ? [] : [expect.stringContaining(warning)],
  );

  const stated = readStatedLimit(lines.filter((line) => !WARNING.test(line)).join('\n'));
  const allowed = await countAllowed(request, (stated ?? 0) + 1);
  const sparesOthers = bystander === undefined || (await countAllowed(bystander, 1)) === 1;
  const hasStatedEffect = allowed === (stated ?? 1) && sparesOthers;
  const isTrue = hasStatedEffect === (warnings.length === 0);
  // An exception that has become true must leave the list.
  expect(isTrue, `${lines.join('\n')}\nallowed: ${allowed}`).toBe(exception === undefined);

  for (const printed of lines.join('\n').match(PRINTED_COMMAND) ?? []) {
    // A command that is only named takes the target of the case.
    const isOnlyNamed = parseCommand(printed).args.length === 2;
    if (isOnlyNamed) await change(`${printed} ${command.split(' ').slice(3, 5).join(' ')}`);
    else await run(printed);
    if (printed.startsWith('weir override clear'))
      expect(await countAllowed(request, 1), `after ${printed}`).toBe(stated ?? 1);
  }
}

describe.each(Object.entries(CASES))('%s', (_, cases) => {
  test.each(Object.entries(cases))('%s', (_title, given) => check(given));
});
