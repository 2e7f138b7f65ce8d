/** The `weir customer` commands that read or change many records. */

import type { JsonValue } from '@bufbuild/protobuf';
import { formatCount } from '../../core/format-count.ts';
import { fetchPages } from '../../core/pages.ts';
import { DATE_ORDERS } from '../../customers/csv/billing-dates.ts';
import { EXPORT_TITLES, toExportRow } from '../../customers/csv/export-row.ts';
import { type OptionPair, parsePair } from '../../customers/csv/option-pair.ts';
import { describeSkippedUndo } from '../../customers/records/removals.ts';
import type { Customer, ListCustomersResponse } from '../../gen/weir/admin/v1/customer_pb.ts';
import { getReceivedJson } from '../admin-client.ts';
import { defineCommand } from '../command.ts';
import { COMMIT_TIMEOUT_MS, CUSTOMER_PAGE_SIZE, connectCustomers } from '../customers/connect.ts';
import { formatCounts, formatImportDetails } from '../customers/format.ts';
import { CommandError, ExitCode, UsageError } from '../errors.ts';
import {
  ADMIN_OPTIONS,
  CHANGE_OPTIONS,
  DOMAIN,
  IMPORT_EXIT_CODES,
  MAX_REMOVALS,
  parseInteger,
} from '../options.ts';
import { printCsv } from '../output/csv-writer.ts';
import { printJson, printLines, printPage } from '../output/output.ts';
import { withProgress } from '../output/progress.ts';
import { formatTable } from '../output/table.ts';

/** Caps `--max`, because all rows are kept in memory to align the columns. */
const LISTED_MAX = 10_000;

const listCommand = defineCommand({
  name: 'customer list',
  summary: 'List or search the customers of a domain',
  arguments: { domain: DOMAIN },
  options: {
    search: { value: 'text', help: 'list only descriptors that contain this text' },
    plan: { value: 'name', help: 'list only the customers of this plan' },
    blocked: { help: 'list only blocked customers' },
    orphaned: { help: 'list only customers that have a plan or limit with no effect' },
    max: { value: 'n', default: '100', help: 'maximum number of customers' },
    ...ADMIN_OPTIONS,
  },
  exitCodes: { 0: 'success', 1: 'the request failed' },
  async run({ domain, search = '', plan, blocked, orphaned, ...options }, context) {
    const { output, terminal } = context;
    const max = parseInteger('--max', options.max, 1, LISTED_MAX);
    const client = await connectCustomers(options, context);
    const filter = {
      domain,
      search,
      orphaned,
      ...(plan !== undefined && { plan }),
      ...(blocked && { blocked }),
    };
    const pageSize = Math.min(max + 1, CUSTOMER_PAGE_SIZE);
    const customers: Customer[] = [];
    const json: JsonValue[] = [];
    for await (const page of fetchPages(client.listCustomers, { ...filter, pageSize })) {
      json.push(...getCustomersJson(page));
      if (customers.push(...page.customers) > max) break;
    }
    const isTruncated = customers.length > max;
    if (options.json) printJson({ customers: json.slice(0, max), isTruncated }, output);
    else if (customers.length === 0) output.printError('no matching customers');
    else printLines(formatCustomers(customers.slice(0, max), terminal.width), output);
    if (blocked && !options.json)
      output.printError('lockouts that block_for started are not included: see weir lockout list');
    if (isTruncated && !options.json)
      output.printError(
        `more than ${formatCount(max, 'customer')}: use a filter, --max or weir customer export`,
      );
    return ExitCode.OK;
  },
});

const importCommand = defineCommand({
  name: 'customer import',
  summary: 'Import customers from a CSV file',
  details:
    'The import applies all rows or none. Column titles are case-insensitive and can be in any order. To identify ' +
    "the customer, use a descriptor key as the title, or 'descriptor' for key=value cells. The other titles are " +
    "'plan', 'limit', 'unit', 'limits', 'billing_day', 'blocked', 'dated_values' and the name of any limit. " +
    "A 'limits' cell replaces " +
    "all of the customer's own limits. An empty cell removes its field. Fields without a column keep their values.",
  arguments: { domain: DOMAIN, file: { help: 'CSV file, or - for standard input' } },
  options: {
    replace: {
      help: "remove unlisted customers that have the file's keys; without a blocked column, keep blocked ones",
    },
    maxRemovals: MAX_REMOVALS,
    asOf: {
      value: 'time',
      help: 'time at which the export began, such as 2027-02-01T03:00:00Z; newer changes are kept',
    },
    column: {
      value: 'title=new',
      repeatable: true,
      help: "rename a column ('Tier=plan') or ignore it ('Plan='); repeatable",
    },
    plan: {
      value: 'value=plan',
      repeatable: true,
      help: "map a value to a plan ('Pro Plan=pro') or to no plan ('Free=default'); repeatable",
    },
    where: {
      value: 'title=value',
      repeatable: true,
      help: "import only the rows with this value ('Status=active'); repeat it to accept more values",
    },
    dateOrder: {
      value: 'order',
      choices: DATE_ORDERS,
      help: 'order of day, month and year in dates such as 3/1/2026',
    },
    allowOrphaned: {
      help: 'restore the records of an export even if their plan or limit has no effect',
    },
    ...CHANGE_OPTIONS,
  },
  exitCodes: IMPORT_EXIT_CODES,
  async run({ column, plan, where, ...options }, context) {
    const pairs = {
      renames: parsePairs('--column', column, "TITLE=NEW, such as 'Tier=plan'"),
      planMappings: parsePairs('--plan', plan, "VALUE=PLAN, such as 'Free=default'"),
      filters: parsePairs('--where', where, "TITLE=VALUE, such as 'Status=active'"),
    };
    // Loaded lazily, so that other commands do not load the CSV parser.
    const { importTable } = await import('../customers/import-table.ts');
    const { rows, response, notices } = await importTable({ ...options, ...pairs }, context);
    const lines = [
      `${formatCount(rows, 'row')}: ${formatCounts(response.counts)}`,
      ...formatImportDetails(options.domain, response, options),
    ];
    if (options.json) printJson({ ...getReceivedJson(response), notices }, context.output);
    else printLines(lines, context.output);
    return ExitCode.OK;
  },
});

const undoCommand = defineCommand({
  name: 'customer undo',
  summary: 'Undo an import',
  details:
    'Restores the records that the import added, changed or removed. A record that has changed since is skipped.',
  arguments: { domain: DOMAIN, id: { help: 'ID of the import, as weir history shows it' } },
  options: CHANGE_OPTIONS,
  exitCodes: {
    0: 'the import was undone, except for the skipped records',
    1: 'the request failed',
  },
  async run({ domain, id: undoId, ...options }, context) {
    const { by = context.user, reason, dryRun } = options;
    const client = await connectCustomers(options, context);
    const request = { domain, undoId, by, reason, validateOnly: dryRun };
    const response = await client.undoImport(request, { timeoutMs: COMMIT_TIMEOUT_MS });
    const { result, skipped, skippedSample } = response;
    if (options.json) printJson(getReceivedJson(response), context.output);
    else if (result !== undefined)
      printLines(
        [
          formatCounts(result.counts),
          ...(skipped > 0 ? [describeSkippedUndo(skipped, skippedSample)] : []),
          ...result.warnings,
          ...formatImportDetails(domain, result, { dryRun, replace: false }),
        ],
        context.output,
      );
    return ExitCode.OK;
  },
});

const exportCommand = defineCommand({
  name: 'customer export',
  summary: 'Print all customers of a domain as CSV',
  details: 'To restore the records, pass the output to weir customer import.',
  arguments: { domain: DOMAIN },
  options: ADMIN_OPTIONS,
  exitCodes: { 0: 'success', 1: 'the request failed, and the output is incomplete' },
  async run({ domain, ...options }, context) {
    const { output, terminal } = context;
    const client = await connectCustomers(options, context);
    const pages = fetchPages(client.listCustomers, { domain, pageSize: CUSTOMER_PAGE_SIZE });
    let count = 0;
    let isHeaderPrinted = false;
    await withProgress(terminal, async (report) => {
      for await (const page of pages) {
        if (options.json) await printPage(formatJsonPage(page, isHeaderPrinted, count), output);
        else
          await printCsv(
            [...(isHeaderPrinted ? [] : [EXPORT_TITLES]), ...page.customers.map(toExportRow)],
            output,
          );
        isHeaderPrinted = true;
        count += page.customers.length;
        // Progress is shown only if stdout is redirected. In a terminal, it would mix with the rows.
        if (terminal.clear === null) report(`exported ${formatCount(count, 'customer')}`);
      }
    }).catch((error: unknown) => {
      if (!isHeaderPrinted || !(error instanceof CommandError)) throw error;
      throw new CommandError(
        ...error.lines,
        `the export stopped after ${formatCount(count, 'customer')}: do not use it`,
      );
    });
    if (count === 0) output.printError(`domain ${domain} has no customers`);
    return ExitCode.OK;
  },
});

export const customerBulkCommands = [listCommand, importCommand, undoCommand, exportCommand];

function getCustomersJson(page: ListCustomersResponse): JsonValue[] {
  return (getReceivedJson(page)['customers'] ?? []) as JsonValue[];
}

/** The pages form one JSON document, with one customer per line. */
function formatJsonPage(
  page: ListCustomersResponse,
  isHeaderPrinted: boolean,
  printedCount: number,
): string[] {
  const lines = getCustomersJson(page).map(
    (customer, index) => `${printedCount + index === 0 ? ' ' : ','} ${JSON.stringify(customer)}`,
  );
  return [
    ...(isHeaderPrinted ? [] : ['{"customers": [']),
    ...lines,
    ...(page.nextPageToken === '' ? [']}'] : []),
  ];
}

function formatCustomers(customers: readonly Customer[], width: number): string[] {
  const hasDated = customers.some(({ datedValues }) => datedValues.length > 0);
  const rows = customers
    .toSorted((a, b) => a.descriptor.localeCompare(b.descriptor, 'en', { numeric: true }))
    .map((customer) => {
      const [, plan = '', limits = '', billingDay = '', , dated = ''] = toExportRow(customer);
      return [
        customer.descriptor,
        plan,
        limits,
        billingDay,
        customer.blocked ? 'yes' : '',
        ...(hasDated ? [dated] : []),
      ];
    });
  return formatTable(
    [
      'CUSTOMER',
      'PLAN',
      'OWN LIMITS',
      'BILLING DAY',
      'BLOCKED',
      ...(hasDated ? ['DATED VALUES'] : []),
    ],
    rows,
    width,
  );
}

function parsePairs(
  flag: string,
  texts: readonly string[] | undefined,
  form: string,
): OptionPair[] {
  return (texts ?? []).map((text) =>
    parsePair(text, () => new UsageError(`invalid ${flag} '${text}': expected ${form}`)),
  );
}
