import type { JsonValue } from '@bufbuild/protobuf';
import { fetchPages } from '../../core/pages.ts';
import type { HistoryEntry } from '../../gen/weir/admin/v1/customer_pb.ts';
import { getReceivedJson } from '../admin-client.ts';
import { defineCommand } from '../command.ts';
import { connectCustomers } from '../customers/connect.ts';
import { formatHistory } from '../customers/format.ts';
import { ExitCode } from '../errors.ts';
import { ADMIN_OPTIONS, parseInteger, requireDescriptor } from '../options.ts';
import { printJson, printLines } from '../output/output.ts';

/** The most entries that the API returns in one page. */
const PAGE_SIZE = 200;
/** Caps `--max`, because all rows are kept in memory to align the columns. */
const LISTED_MAX = 10_000;

export const historyCommand = defineCommand({
  name: 'history',
  summary: 'Show the changes to limits, customers, overrides and counters, newest first',
  details:
    "A large import appears in every customer's history only if it can no longer be undone, because its changes are then unknown.",
  arguments: {
    domain: { help: 'show only this domain', optional: true },
    descriptor: { help: "show only this descriptor, as 'key=value,key=value'", optional: true },
  },
  options: {
    max: { value: 'n', default: '50', help: 'maximum number of changes' },
    ...ADMIN_OPTIONS,
  },
  exitCodes: { 0: 'success', 1: 'the request failed' },
  async run({ domain = '', descriptor, ...options }, context) {
    const { output } = context;
    if (descriptor !== undefined) requireDescriptor(descriptor);
    const max = parseInteger('--max', options.max, 1, LISTED_MAX);
    const client = await connectCustomers(options, context);
    const filter = { domain, descriptor: descriptor ?? '', pageSize: Math.min(max + 1, PAGE_SIZE) };
    const entries: HistoryEntry[] = [];
    const json: JsonValue[] = [];
    for await (const page of fetchPages(client.listHistory, filter)) {
      json.push(...((getReceivedJson(page)['entries'] ?? []) as JsonValue[]));
      if (entries.push(...page.entries) > max) break;
    }
    const isTruncated = entries.length > max;
    if (options.json) printJson({ entries: json.slice(0, max), isTruncated }, output);
    else if (entries.length === 0) output.printError('no recorded changes');
    else printLines(formatHistory(entries.slice(0, max)), output);
    if (isTruncated && !options.json)
      output.printError('there are older changes: raise --max to see them');
    return ExitCode.OK;
  },
});
