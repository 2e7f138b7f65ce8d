import { defineCommand } from '../command.ts';
import { ExitCode, UsageError } from '../errors.ts';
import { ADMIN_OPTIONS, DOMAIN } from '../options.ts';

export const usageCommand = defineCommand({
  name: 'usage',
  summary: 'List the usage of all customers of a limit',
  details:
    "Each row covers the customer's own billing period. Set keep_periods on the limit to keep earlier periods and to count allowed and rejected hits separately. The table shows the rows with the most usage first. CSV and JSON output is unsorted and never truncated.",
  arguments: { domain: DOMAIN },
  options: {
    limit: { value: 'name', required: true, help: 'name or path of a fixed-window limit' },
    period: {
      value: 'period',
      default: 'current',
      help: 'current, previous, or a number of periods ago, such as 2',
    },
    format: {
      value: 'format',
      choices: ['table', 'csv', 'json'],
      help: 'output format (default: table)',
    },
    ...ADMIN_OPTIONS,
  },
  exitCodes: { 0: 'success', 1: 'the listing failed, and any output is incomplete' },
  async run(
    { domain, limit, period, json, format = json ? 'json' : 'table', ...connection },
    context,
  ) {
    if (json && format !== 'json')
      throw new UsageError(`--json cannot be used with --format ${format}`);
    const query = { domain, limit, periodsAgo: parsePeriod(period) };
    const { printUsage } = await import('../usage-report.ts');
    await printUsage(query, { ...connection, format }, context);
    return ExitCode.OK;
  },
});

function parsePeriod(text: string): number {
  const periodsAgo = /^\d{1,3}$/.test(text) ? Number(text) : ['current', 'previous'].indexOf(text);
  if (periodsAgo >= 0) return periodsAgo;
  throw new UsageError(
    `invalid --period '${text}': expected current, previous, or a number of periods ago, such as 2`,
  );
}
