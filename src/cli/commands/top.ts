import { formatTarget, getLimitName } from '../../core/rules/limit-name.ts';
import type { GetTopResponse } from '../../gen/weir/admin/v1/admin_pb.ts';
import { pause } from '../../runtime/waits.ts';
import { connectAdmin, getReceivedJson } from '../admin-client.ts';
import { defineCommand } from '../command.ts';
import { ExitCode, ignoreInterrupt } from '../errors.ts';
import { ADMIN_OPTIONS } from '../options.ts';
import { formatRate, printJson, printLines } from '../output/output.ts';
import { formatTable } from '../output/table.ts';

const REFRESH_MS = 2000;

export const topCommand = defineCommand({
  name: 'top',
  summary: 'Show the most used limits, and the busiest and most rejected clients',
  details:
    'The rates of limits cover the last second, and the lists of clients cover the last minute. In a terminal, the display refreshes every 2 seconds until you press Ctrl-C.',
  arguments: { domain: { help: 'show only this domain', optional: true } },
  options: ADMIN_OPTIONS,
  exitCodes: { 0: 'success', 1: 'the request failed, or other replicas are unreachable' },
  async run({ domain = '', json, ...connection }, context) {
    const { output, terminal } = context;
    const client = await connectAdmin(connection, context);
    while (!terminal.signal.aborted) {
      const response = await client.getTop({ domain }).catch(ignoreInterrupt);
      if (response === null) break;
      if (json) printJson(getReceivedJson(response), output);
      else {
        terminal.clear?.();
        printLines(formatTop(response, terminal.width), output);
      }
      // `notHeard` is set if no other replica could be asked. The rates are then too low, so the command fails.
      if (json || terminal.clear === null) return response.notHeard ? ExitCode.FAILED : ExitCode.OK;
      await pause(REFRESH_MS, terminal.signal);
    }
    return ExitCode.OK;
  },
});

/** One request in a minute must not show as 0. */
function formatClientRate(rate: number): string {
  return rate > 0 && rate < 0.1 ? rate.toFixed(2) : formatRate(rate);
}

function formatTop(
  { limits, limitsTotal, clients, refused, notHeard, omitted }: GetTopResponse,
  width: number,
): string[] {
  const limitRows = limits.map(({ target, allows, overriddenTo, isTrial: isShadow, ...usage }) => [
    formatTarget({ ...target, rule: getLimitName({ target, ...usage }) }),
    (overriddenTo ? `${overriddenTo} (override)` : allows) + (isShadow ? ', shadow mode' : ''),
    `${Math.floor(100 * usage.full)}%`,
    formatRate(usage.hitsPerSecond),
    isShadow ? `(${formatRate(usage.refusedPerSecond)})` : formatRate(usage.refusedPerSecond),
  ]);
  const busyRows = clients.map(({ target, hitsPerSecond }) => [
    formatTarget({ ...target, rule: '' }),
    formatClientRate(hitsPerSecond),
  ]);
  const rejectedRows = refused.map(({ target, refusedPerSecond }) => [
    formatTarget({ ...target, rule: '' }),
    formatClientRate(refusedPerSecond),
  ]);
  return [
    ...(notHeard === ''
      ? []
      : [
          `! other replicas are unreachable: ${notHeard}`,
          'The lists cover only this replica.',
          '',
        ]),
    ...(omitted === '' ? [] : [`! ${omitted}`, '']),
    ...formatTable(['LIMIT', 'ALLOWS', '>MAX USAGE', '>HITS/S', '>REJECTED/S'], limitRows, width),
    `${limits.length} of ${limitsTotal} limits`,
    '',
    ...(clients.length === 0
      ? []
      : [...formatTable(['BUSIEST CLIENTS, LAST MINUTE', '>HITS/S'], busyRows, width), '']),
    ...(refused.length === 0
      ? [`no limit rejected a client in the last minute${notHeard && ' on this replica'}`]
      : formatTable(['MOST REJECTED, LAST MINUTE', '>REJECTED/S'], rejectedRows, width)),
  ];
}
