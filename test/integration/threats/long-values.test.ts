/**
 * An end user must not be able to exhaust Weir's memory (SECURITY.md). A crash would take thousands of long values for
 * each kind of limit, so the test instead sends them until the live memory stops growing, which it must do early.
 * kept-values.test.ts covers the queues that fill only while a peer is slow.
 */
import { randomUUID } from 'node:crypto';
import { expect, onTestFinished, test } from 'vitest';
import { weirAsync } from '../../cli/run-weir.ts';
import { Child, until } from '../../support/child.ts';
import { CLI_ENV, CLI_SCRIPT } from '../../support/cli-script.ts';
import { startRedis } from '../../support/redis/redis-server.ts';
import { DistantLink } from '../../support/servers/distant-link.ts';
import { buildProbedEnv, measureLiveBytes } from './heap-probe.ts';
import {
  buildRequest,
  LIMIT_KINDS,
  type LimitKind,
  listExpectedCodes,
  listUncoveredFields,
} from './limit-kinds.ts';
import { expectFullCachesToFit } from './medium-values.ts';
import { measureGrowthPerClient } from './returning-clients.ts';
import { type RunningSetup, SETUPS, type Setup, startSetup } from './setups.ts';

/** About as much as fits in Envoy's default `max_request_headers_kb`. */
const VALUE_BYTES = 60_000;
/** Most kinds keep nothing, so their first round is also their last. */
const FIRST_ROUND_VALUES = 10;
const LATER_ROUND_VALUES = 25;
/** With many more, an overloaded machine could exceed the 10 s in which a request must arrive. */
const CALLS_IN_FLIGHT = 5;
/** The answered calls and the lockouts take the most, at 8 MiB each. The rest is for compiled code and small caches. */
const KIND_BYTES_MAX = 16_000_000;
/** The replay ledger holds 25.6 MB of long keys, which is 426 of these values. */
const LEDGER_VALUES = 450;
const LEDGER_BYTES_MAX = 34_000_000;
/** The 100,000 clients of a full replay ledger then add at most half of the chart's heap. */
const RETURNING_CLIENT_BYTES_MAX = 1300;

/** Each test sends about 100 MB, which takes minutes on an overloaded machine. */
const TIMEOUT = { timeout: 600_000 };

const ENV = buildProbedEnv(128);
/** What V8 chooses in the chart's container of 512 MiB. */
const CHART_OLD_SPACE_MIB = 256;

test('every key of a limits file is exercised, or listed as irrelevant', () => {
  expect(listUncoveredFields()).toEqual([]);
});

test.for(SETUPS)('long values take bounded memory with $name', TIMEOUT, async (setup) => {
  await using redis = await startRedis();
  const weir = await startSetup(setup, { redisPort: redis.port, env: ENV });
  const tail = startTail(weir);

  await floodEveryKind(weir);

  expect(await runCommand(weir, 'top')).toContain('user=');
  await expect.poll(() => tail.output).toContain('user=');
});

// An outage adds only holders of counter keys, so the setup with plaintext keys and usage is the hardest.
test('long values take bounded memory in an outage, and crowd out no bill', TIMEOUT, async () => {
  await using redis = await startRedis();
  await using link = await DistantLink.start(redis.port, 0);
  const weir = await startSetup(SETUPS[0] as Setup, { redisPort: link.port, env: ENV });

  link.cut();
  await fillReplayLedger(weir);
  await floodEveryKind(weir);
  link.restore();

  await until(
    () => weir.service.get('debug', '/metrics'),
    (metrics) => metrics.includes('\nweir_local_ledger_counters 0\n'),
  );
  const usage = await runCommand(weir, 'usage usage --limit yearly --format csv');
  expect(usage, 'used, allowed and rejected').toMatch(/^user=bob,[^,]+,[^,]+,1,1,1,/m);
});

// medium-values.extended.test.ts adds the other kinds, which together need a larger heap.
test.each([1, 2])(
  "medium values fill the caches of 1 of %i replicas, and fit the chart's heap",
  {
    ...TIMEOUT,
    tags: 'slow',
  },
  (replicas) => {
    const kinds = LIMIT_KINDS.filter(({ domain }) => domain === 'fixed' || domain === 'lockout');
    return expectFullCachesToFit(kinds, CHART_OLD_SPACE_MIB, replicas);
  },
);

// The hits of the mode `open` are not replayed, but a second ledger keeps them to absorb their refunds.
test.for(['local', 'open'])(
  'returning clients take little more memory in failure mode %s',
  { ...TIMEOUT, tags: 'slow' },
  async (failureMode) => {
    expect(await measureGrowthPerClient(failureMode)).toBeLessThan(RETURNING_CLIENT_BYTES_MAX);
  },
);

/** Bob, an ordinary client, sends one request before the long values of each kind, and one after them. */
async function floodEveryKind(weir: RunningSetup): Promise<void> {
  let bytes = await measureLiveBytes(weir);
  for (const kind of LIMIT_KINDS) {
    const first = await decide(weir, kind, 'bob');
    bytes = await floodUntilSettled(weir, kind, bytes);
    const second = await decide(weir, kind, 'bob');
    expect([first, second], kind.domain).toEqual(listExpectedCodes(kind));
  }
}

/** Returns the live bytes after the first round that keeps fewer than half of its values. */
async function floodUntilSettled(
  weir: RunningSetup,
  kind: LimitKind,
  startBytes: number,
): Promise<number> {
  let previousBytes = startBytes;
  for (let values = FIRST_ROUND_VALUES; ; values = LATER_ROUND_VALUES) {
    await repeat(values, (index) => sendTwice(weir, kind, index));
    const bytes = await measureLiveBytes(weir);
    expect(bytes - startBytes, `bytes kept for ${kind.domain}`).toBeLessThan(KIND_BYTES_MAX);
    if (bytes - previousBytes < (values * VALUE_BYTES) / 2) return bytes;
    previousBytes = bytes;
  }
}

async function sendTwice(weir: RunningSetup, kind: LimitKind, index: number): Promise<void> {
  const value = createLongValue();
  // A request with an idempotency key bypasses the caches, so only one value of a round gets such keys.
  const send = () => decide(weir, kind, value, index === 0 ? randomUUID() : undefined);
  expect([await send(), await send()], kind.domain).toEqual(listExpectedCodes(kind));
}

/** These requests also show that idempotency keys keep no values. */
async function fillReplayLedger(weir: RunningSetup): Promise<void> {
  const startBytes = await measureLiveBytes(weir);
  const kind = LIMIT_KINDS[0] as LimitKind;
  await repeat(LEDGER_VALUES, async () => {
    expect(await decide(weir, kind, createLongValue(), randomUUID())).toBe('OK');
  });
  const bytes = await measureLiveBytes(weir);
  expect(bytes - startBytes, 'bytes kept for replay').toBeLessThan(LEDGER_BYTES_MAX);
}

/** `times` must be a multiple of CALLS_IN_FLIGHT. */
async function repeat(times: number, send: (index: number) => Promise<void>): Promise<void> {
  for (let sent = 0; sent < times; sent += CALLS_IN_FLIGHT)
    await Promise.all(Array.from({ length: CALLS_IN_FLIGHT }, (_, index) => send(sent + index)));
}

/** The values differ only at their ends. */
function createLongValue(): string {
  return randomUUID().padStart(VALUE_BYTES, 'x');
}

async function decide(
  { client }: RunningSetup,
  kind: LimitKind,
  value: string,
  id?: string,
): Promise<string> {
  return (await client.decide(buildRequest(kind, value), id)).overallCode;
}

function startTail({ adminUrl }: RunningSetup): Child {
  const command = [process.execPath, CLI_SCRIPT, 'tail', '--server', new URL(adminUrl).host];
  const tail = new Child({ command, env: CLI_ENV });
  onTestFinished(async () => {
    await tail.stop('SIGKILL');
  });
  return tail;
}

async function runCommand({ adminUrl }: RunningSetup, command: string): Promise<string> {
  const { printed, errors } = await weirAsync([
    ...command.split(' '),
    '--server',
    new URL(adminUrl).host,
  ]);
  return [...printed, ...errors].join('\n');
}
