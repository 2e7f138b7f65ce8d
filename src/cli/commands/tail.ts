import type { JsonValue } from '@bufbuild/protobuf';
import { timestampDate } from '@bufbuild/protobuf/wkt';
import { formatCount } from '../../core/format-count.ts';
import { formatTarget, getLimitName, isUncounted } from '../../core/rules/limit-name.ts';
import type { Counter, Decision, TailResponse } from '../../gen/weir/admin/v1/admin_pb.ts';
import { pause } from '../../runtime/waits.ts';
import { connectAdmin, getReceivedJson } from '../admin-client.ts';
import { type Context, defineCommand } from '../command.ts';
import { ExitCode, ignoreInterrupt, UsageError } from '../errors.ts';
import { ADMIN_OPTIONS, DESCRIPTOR, requireDescriptor } from '../options.ts';
import { type Output, printLines } from '../output/output.ts';

const POLL_MS = 500;
/** The command prints a hint after this long without a match, because the filter may have a typo. */
const IDLE_HINT_MS = 5000;
const LOSS_REPORT_INTERVAL_MS = 5000;

export const tailCommand = defineCommand({
  name: 'tail',
  summary: 'Stream live rate limit decisions',
  arguments: {
    domain: { help: 'show only this domain', optional: true },
    descriptor: { ...DESCRIPTOR, optional: true },
  },
  options: {
    over: { help: 'show only rejected requests' },
    unmatched: { help: 'show only requests that match no limit' },
    degraded: { help: 'show only requests decided by a failure mode, as during a Redis outage' },
    rate: {
      value: 'n',
      default: '20',
      help: 'maximum decisions per second from each replica, up to 1000',
    },
    ...ADMIN_OPTIONS,
  },
  exitCodes: { 0: 'stopped by a signal', 1: 'the request failed' },
  async run({ domain = '', descriptor, rate, ...options }, context) {
    const entries = descriptor === undefined ? [] : [...requireDescriptor(descriptor).entries];
    const filters = (['over', 'unmatched', 'degraded'] as const).filter((name) => options[name]);
    if (filters.length > 1) throw new UsageError(`--${filters.join(' and --')} cannot be combined`);
    // The server enforces the maximum of 1000.
    if (!/^\d{1,4}$/.test(rate) || Number(rate) === 0) {
      throw new UsageError(`invalid --rate '${rate}': expected an integer from 1 to 1000`);
    }
    const request = {
      listener: crypto.randomUUID(),
      target: { domain, entries },
      only: filters[0] ?? '',
      perSecond: Number(rate),
    };
    const client = await connectAdmin(options, context);
    await followDecisions(() => client.tail(request).catch(ignoreInterrupt), options.json, context);
    return ExitCode.OK;
  },
});

/** Prints decisions until the command is interrupted or `poll` returns null. */
export async function followDecisions(
  poll: () => Promise<TailResponse | null>,
  json: boolean,
  { output, terminal: { signal } }: Pick<Context, 'output' | 'terminal'>,
): Promise<void> {
  const losses = new TailLosses(output);
  let lastMatchMs = Date.now();
  try {
    while (!signal.aborted) {
      const response = await poll();
      if (response === null) break;
      const received = (getReceivedJson(response)['decisions'] ?? []) as JsonValue[];
      const { decisions } = response;
      printLines(
        json ? received.map((decision) => JSON.stringify(decision)) : decisions.map(formatDecision),
        output,
      );
      const nowMs = Date.now();
      losses.add(response, nowMs);
      if (decisions.length > 0) lastMatchMs = nowMs;
      if (nowMs - lastMatchMs >= IDLE_HINT_MS) {
        output.printError(
          'No matching requests in 5 s. Check the filter and the Envoy configuration.',
        );
        lastMatchMs = Infinity;
      }
      await pause(POLL_MS, signal);
    }
  } finally {
    losses.report();
  }
}

/**
 * Reports lost decisions on stderr: immediately the first time, then every few seconds. `leftOut` counts the decisions
 * that the server dropped. `gaps` lists reasons why more may be missing.
 */
class TailLosses {
  readonly #output: Output;
  readonly #gaps = new Set<string>();
  #dropped = 0;
  #reportedAtMs = Number.NEGATIVE_INFINITY;
  #isFirstResponse = true;

  constructor(output: Output) {
    this.#output = output;
  }

  add({ leftOut, gaps, isNewListener }: TailResponse, nowMs: number): void {
    this.#dropped += leftOut;
    for (const gap of gaps) this.#gaps.add(gap);
    if (isNewListener && !this.#isFirstResponse) {
      this.#gaps.add('the output was blocked for more than 5 s, or the replica restarted');
    }
    this.#isFirstResponse = false;
    if (
      this.#dropped + this.#gaps.size === 0 ||
      nowMs - this.#reportedAtMs < LOSS_REPORT_INTERVAL_MS
    )
      return;
    this.#reportedAtMs = nowMs;
    this.report();
  }

  report(): void {
    const { printError } = this.#output;
    if (this.#dropped > 0) {
      printError(
        `${formatCount(this.#dropped, 'line')} dropped. Raise --rate, or filter by a descriptor or --over.`,
      );
    }
    for (const gap of this.#gaps) printError(`Lines may be missing: ${gap}`);
    this.#dropped = 0;
    this.#gaps.clear();
  }
}

/** Shows the counter that rejected the request, or else the one closest to its limit. */
function formatDecision({ at, replica, answer, callMode, counters }: Decision): string {
  const date = at && timestampDate(at);
  const time = date ? date.toTimeString().slice(0, 8) + date.toISOString().slice(19, 23) : '';
  const domain = counters[0]?.target?.domain ?? '';
  const descriptors = counters.map(({ target }) =>
    formatTarget({ entries: target?.entries ?? [] }),
  );
  const rejecting = counters.filter(({ isOver, isTrial }) => isOver && !isTrial);
  const candidates = rejecting.length > 0 ? rejecting : counters;
  const [decisive] = candidates.toSorted((a, b) => rankCounter(b) - rankCounter(a));
  const limit = decisive === undefined ? '' : formatLimit(decisive);
  const request = `${callMode && `${callMode} `}${domain} ${descriptors.join(' + ')}`;
  return `${time}  ${answer.padEnd(10)}  ${request}  ${limit}  ${replica}`;
}

function formatLimit(counter: Counter): string {
  const { allows, used = 0, unknown, isOver, fromRequest } = counter;
  if (allows === '' && isOver) return 'a required key is missing, or the limits file is invalid';
  if (allows === '') return 'no limit';
  if (isUncounted(counter)) return `${getLimitName(counter)}: ${allows}`;
  const limit = fromRequest ? `${allows} from the request` : allows;
  const usage = unknown === '' ? `${used} of ${limit}` : `${limit}, degraded: ${unknown}`;
  return `${getLimitName(counter)}: ${usage}`;
}

function rankCounter(counter: Counter): number {
  const { used = 0, capacity, isOver, allows } = counter;
  if (allows === '') return isOver ? 0 : -3;
  if (isUncounted(counter)) return allows === 'exempt' ? -1 : -2;
  return (isOver ? 1000 : 0) + (capacity === 0 ? 0 : used / capacity);
}
