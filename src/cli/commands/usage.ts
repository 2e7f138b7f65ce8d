import { parsePeriod } from '../../customers/csv/usage-table.ts';
import { defineCommand } from '../command.ts';
import { ExitCode, UsageError } from '../errors.ts';
import { ADMIN_OPTIONS, DOMAIN } from '../options.ts';
import { parseAcceptedNotes } from '../usage/accepted-notes.ts';

export const usageCommand = defineCommand({
  name: 'usage',
  summary: 'List the usage of all customers of a limit',
  details:
    "Each row covers the customer's own billing period. Set keep_periods on the limit to keep earlier periods and to count allowed and rejected hits separately. A note marks usage that may be wrong. The table shows the rows with the most usage first. CSV and JSON output is unsorted and never truncated.",
  arguments: { domain: DOMAIN },
  options: {
    limit: { value: 'name', help: 'name or path of a fixed-window limit' },
    customer: {
      value: 'id',
      help: "list only this value of the domain's customer_key; without --limit, list all of its limits",
    },
    period: {
      value: 'period',
      default: 'current',
      help: 'current, previous, a number of periods ago, such as 2, or the month in which the periods start, such as 2026-11',
    },
    format: {
      value: 'format',
      choices: ['table', 'csv', 'json'],
      help: 'output format (default: table)',
    },
    strict: {
      help: 'exit with 1 if there is any note other than unread_responses and canceled_hits',
    },
    accept: {
      value: 'notes',
      repeatable: true,
      help: 'comma-separated notes that do not fail --strict, each with an optional bound in hits, such as estimated_costs,data_loss=100. With failure_mode_deny or retries after a per-try timeout, give unread_responses a bound',
    },
    ...ADMIN_OPTIONS,
  },
  exitCodes: {
    0: 'success',
    1: 'the listing failed, and any output is incomplete; or, with --strict, there is a note that is not accepted',
  },
  async run(
    {
      domain,
      limit = '',
      customer = '',
      period,
      strict,
      accept = [],
      json,
      format = json ? 'json' : 'table',
      ...connection
    },
    context,
  ) {
    if (json && format !== 'json')
      throw new UsageError(`--json cannot be used with --format ${format}`);
    if (limit === '' && customer === '') throw new UsageError('--limit or --customer is required');
    if (accept.length > 0 && !strict) throw new UsageError('--accept needs --strict');
    const accepted = parseAcceptedNotes(accept);
    const selection = parsePeriod(period);
    if (selection === null)
      throw new UsageError(
        `invalid --period '${period}': expected current, previous, a number of periods ago, such as 2, or a month, such as 2026-11`,
      );
    const query = { domain, limit, customer, ...selection };
    const { printUsage } = await import('../usage/usage-report.ts');
    const isDoubtful = await printUsage(
      query,
      { ...connection, format, strict, accepted },
      context,
    );
    return strict && isDoubtful ? ExitCode.FAILED : ExitCode.OK;
  },
});
