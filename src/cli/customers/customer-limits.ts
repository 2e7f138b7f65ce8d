/**
 * Customer limits: the `--standing` form of list, set and clear. The admin API calls
 * customer limits "standing limits", and reports invalid ones in its `faults` field.
 */

import type { JsonValue } from '@bufbuild/protobuf';
import { NOTHING_CHANGED } from '../../core/dry-run.ts';
import { fetchPages } from '../../core/pages.ts';
import { formatCsvRow } from '../../customers/csv/csv-row.ts';
import { connectAdmin, getReceivedJson } from '../admin-client.ts';
import type { Context, OptionValues } from '../command.ts';
import { CommandError, ExitCode } from '../errors.ts';
import type { ADMIN_OPTIONS, CHANGE_OPTIONS } from '../options.ts';
import { listEffects, printJson, printLines, printPage, printWarnings } from '../output/output.ts';

type ChangeOptions = OptionValues<typeof CHANGE_OPTIONS>;

interface CustomerLimit {
  readonly descriptor: string;
  /** An empty limit removes the customer limit. */
  readonly limit: string;
}

export async function setCustomerLimit(
  domain: string,
  { descriptor, limit }: CustomerLimit,
  options: ChangeOptions,
  context: Context,
): Promise<ExitCode> {
  const { by = context.user, reason, dryRun: validateOnly } = options;
  const request = { domain, limits: [{ descriptor, limit }], by, reason, validateOnly };
  const response = await (await connectAdmin(options, context)).setStandingLimits(request);
  if (response.faults[0] !== undefined) throw new CommandError(response.faults[0].text);
  if (limit === '' && response.removed === 0) {
    throw new CommandError(`nothing to clear: '${descriptor}' has no customer limit`);
  }
  const effect = limit === '' ? 'the limits file applies again' : `${limit}, until it is cleared`;
  if (options.json) printJson(getReceivedJson(response), context.output);
  else if (validateOnly) printLines([...listEffects(response), NOTHING_CHANGED], context.output);
  else printLines([`${descriptor}: ${effect}`, ...listEffects(response)], context.output);
  printWarnings(response.warnings, context.output);
  return ExitCode.OK;
}

/** An empty descriptor lists the whole domain. */
export async function listCustomerLimits(
  filter: { readonly domain: string; readonly descriptor: string },
  options: OptionValues<typeof ADMIN_OPTIONS>,
  context: Context,
): Promise<ExitCode> {
  const { output } = context;
  // JSON is printed after the last page, so that a failure never leaves half a document.
  const limits: JsonValue[] = [];
  let count = 0;
  const client = await connectAdmin(options, context);
  for await (const page of fetchPages(client.listStandingLimits, filter)) {
    count += page.limits.length;
    if (options.json) limits.push(...((getReceivedJson(page)['limits'] ?? []) as JsonValue[]));
    else
      await printPage(
        page.limits.map(({ descriptor, limit }) => formatCsvRow([descriptor, limit])),
        output,
      );
  }
  if (options.json) printJson({ limits }, output);
  else if (count === 0) output.printError('no customer limits: the limits files apply');
  return ExitCode.OK;
}
