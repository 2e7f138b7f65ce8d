import type { JsonValue } from '@bufbuild/protobuf';
import { NOTHING_CHANGED } from '../../core/dry-run.ts';
import { formatCount } from '../../core/format-count.ts';
import { fetchPages } from '../../core/pages.ts';
import type { Lockout } from '../../gen/weir/admin/v1/lockout_pb.ts';
import { type Connection, connectService, getReceivedJson } from '../admin-client.ts';
import { type Context, defineCommand } from '../command.ts';
import { ExitCode, UsageError } from '../errors.ts';
import { ADMIN_OPTIONS, CHANGE_OPTIONS, DESCRIPTOR, DOMAIN, parseInteger } from '../options.ts';
import { printJson, printLines } from '../output/output.ts';
import { formatTable } from '../output/table.ts';
import { buildTarget, formatTimeLeft } from './counter.ts';

const ARGUMENTS = { domain: DOMAIN, descriptor: { ...DESCRIPTOR, optional: true } } as const;
const LIMIT_OPTION = { value: 'name', help: 'name or path of one limit' } as const;
const LISTED_MAX = 1_000_000;

export const lockoutCommands = [
  defineCommand({
    name: 'lockout list',
    summary: 'List the clients that block_for has locked out',
    arguments: ARGUMENTS,
    options: {
      limit: LIMIT_OPTION,
      max: { value: 'n', default: '1000', help: 'maximum number of lockouts' },
      ...ADMIN_OPTIONS,
    },
    exitCodes: { 0: 'success', 1: 'the request failed' },
    async run(values, context) {
      const { output } = context;
      const [target, max] = [buildTarget(values), parseInteger('--max', values.max, 1, LISTED_MAX)];
      const client = await connectLockouts(values, context);
      const found = new LockoutSet(max);
      let skipped = 0;
      for await (const page of fetchPages(client.listLockouts, { target })) {
        found.add(page.lockouts, getReceivedJson(page)['lockouts']);
        skipped += page.skipped;
        if (found.isTruncated) break;
      }
      const { isTruncated, json: lockouts } = found;
      if (values.json) printJson({ lockouts, isTruncated, skipped }, output);
      else if (lockouts.length > 0) printLines(found.formatTable(), output);
      else if (skipped === 0) output.printError('no lockouts');
      if (isTruncated && !values.json)
        output.printError('there are more lockouts: raise --max to see them');
      if (skipped > 0 && !values.json) output.printError(`warning: ${describeSkipped(skipped)}`);
      return ExitCode.OK;
    },
  }),
  defineCommand({
    name: 'lockout lift',
    summary: 'End the lockouts of one client, or of all clients',
    details:
      'If a counter is still at its limit, the next request would start a new lockout. Such a lockout is kept, unless you add --reset.',
    arguments: ARGUMENTS,
    options: {
      all: { help: 'lift the lockouts of all clients, instead of one descriptor' },
      limit: LIMIT_OPTION,
      reset: { help: 'also reset each locked-out counter that is still at its limit' },
      ...CHANGE_OPTIONS,
    },
    exitCodes: { 0: 'no selected lockout remains', 1: 'a lockout was kept, or the request failed' },
    async run(values, context) {
      const { all, reset: resetCounters, by = context.user, reason, dryRun: validateOnly } = values;
      if (all === (values.descriptor !== undefined))
        throw new UsageError('specify either a descriptor or --all');
      const request = { target: buildTarget(values), all, resetCounters, by, reason, validateOnly };
      const client = await connectLockouts(values, context);
      const { output } = context;
      const [lifted, kept] = [new LockoutSet(LISTED_MAX), new LockoutSet(LISTED_MAX)];
      let skipped = 0;
      for await (const page of fetchPages(client.liftLockouts, request)) {
        const added = lifted.add(page.lifted, getReceivedJson(page)['lifted']);
        const addedKept = kept.add(page.kept, getReceivedJson(page)['kept']);
        skipped += page.skipped;
        for (const warning of page.warnings) output.printError(`warning: ${warning}`);
        if (!values.json)
          printLines(
            [
              ...added.map((lockout) => describeLifted(lockout, validateOnly)),
              ...addedKept.map(describeKept),
            ],
            output,
          );
      }
      const isComplete = kept.size + skipped === 0;
      if (values.json) printJson({ lifted: lifted.json, kept: kept.json, skipped }, output);
      else if (lifted.size + kept.size + skipped === 0) output.print('no lockouts');
      else if (validateOnly) output.print(NOTHING_CHANGED);
      if (skipped > 0) output.printError(describeSkipped(skipped));
      return isComplete ? ExitCode.OK : ExitCode.FAILED;
    },
  }),
];

async function connectLockouts(connection: Connection, context: Context) {
  // Loaded lazily, so that offline commands do not load the generated code.
  const { LockoutService } = await import('../../gen/weir/admin/v1/lockout_pb.ts');
  return connectService(LockoutService, connection, context);
}

/** Collects pages of lockouts, without the repeats. */
class LockoutSet {
  readonly #max: number;
  readonly #items = new Map<string, { readonly lockout: Lockout; readonly json: JsonValue }>();
  isTruncated = false;

  constructor(max: number) {
    this.#max = max;
  }

  get size(): number {
    return this.#items.size;
  }

  get json(): JsonValue[] {
    return [...this.#items.values()].map(({ json }) => json);
  }

  /** `received` is the same list as the server sent it. Returns the lockouts that are not repeats. */
  add(lockouts: readonly Lockout[], received: JsonValue | undefined): Lockout[] {
    return lockouts.filter((lockout, index) => {
      const id = JSON.stringify([lockout.descriptor, lockout.rule, lockout.capacity]);
      if (this.#items.has(id)) return false;
      if (this.size === this.#max) this.isTruncated = true;
      else this.#items.set(id, { lockout, json: (received as JsonValue[])[index] ?? null });
      return true;
    });
  }

  formatTable(): string[] {
    const rows = [...this.#items]
      .toSorted(([a], [b]) => (a < b ? -1 : 1))
      .map(([, { lockout }]) => [
        lockout.descriptor,
        `${lockout.displayName || lockout.rule}${lockout.isShadow ? ', shadow mode' : ''}`,
        `${lockout.used} of ${lockout.capacity}`,
        formatTimeLeft(lockout.until),
      ]);
    return formatTable(['DESCRIPTOR', 'LIMIT', '>USED', '>ENDS IN'], rows);
  }
}

function describeLifted(
  { descriptor, rule, displayName, used, capacity }: Lockout,
  isDryRun: boolean,
): string {
  const count =
    capacity > 0 && used >= capacity
      ? `counter reset (was ${used})`
      : `${used} of ${capacity} used`;
  return `${descriptor}: ${displayName || rule}: lockout ${isDryRun ? 'would be lifted' : 'lifted'}, ${count}`;
}

function describeKept({ descriptor, rule, displayName, used, capacity }: Lockout): string {
  return `${descriptor}: ${displayName || rule}: lockout kept, because ${used} of ${capacity} are used and the next request would start a new one. Raise the limit, or add --reset`;
}

function describeSkipped(count: number): string {
  return `skipped ${formatCount(count, 'lockout')} whose values are too long or are not UTF-8: name each descriptor instead`;
}
