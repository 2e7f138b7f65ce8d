/** Formats numbers, times and API messages for display. */

import { type Timestamp, timestampMs } from '@bufbuild/protobuf/wkt';
import { formatRoughDuration } from '../core/rough-duration.ts';
import type { Counter, Override } from '../gen/weir/admin/v1/admin_pb.ts';
import type { ImportCounts } from '../gen/weir/admin/v1/customer_pb.ts';
import type { ListRejectionsResponse, Rejection } from '../gen/weir/admin/v1/rejection_pb.ts';

const INTEGER = new Intl.NumberFormat('en-US', { maximumFractionDigits: 0 });
const CLOCK = new Intl.DateTimeFormat('en-US', { timeStyle: 'medium', hourCycle: 'h23' });
const DATE_TIME = new Intl.DateTimeFormat('en-US', {
  year: 'numeric',
  month: 'short',
  day: 'numeric',
  hour: '2-digit',
  minute: '2-digit',
  hourCycle: 'h23',
  timeZoneName: 'short',
});

/** A long number that the words after it mark as an amount. */
const AMOUNT =
  /(?<=^|[ (])\d{4,}(?=[/)]| of | (?:at once|(?:already )?used|(?:rejected )?hits|left|allowed)\b)/g;

export function formatNumber(value: number): string {
  return INTEGER.format(value);
}

export function formatRate(rate: number): string {
  return rate < 10 ? String(Math.round(10 * rate) / 10) : formatNumber(rate);
}

export function formatPercent(fraction: number): string {
  return `${formatRate(100 * fraction)}%`;
}

/** Adds thousands separators to the amounts in the API's text, such as `1000000/day`. IDs and dates are unchanged. */
export function groupDigits(text: string): string {
  return text.replace(AMOUNT, (digits) => INTEGER.format(BigInt(digits)));
}

/** Adds thousands separators to a customer record, such as `plan pro, monthly=25000`. */
export function formatRecord(summary: string): string {
  const grouped = groupDigits(summary).replace(/(?<==\+?|^|, )\d{4,}(?=$|[,/ ])/g, (digits) =>
    INTEGER.format(BigInt(digits)),
  );
  return localizeTimes(grouped);
}

export function capitalize(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

/** Capitalizes an API message. A leading name, such as `weir-0:`, keeps its letter case. */
export function capitalizeMessage(text: string): string {
  return /^(?:an|the|no|only|other|cannot|replicas|with) /.test(text) ? capitalize(text) : text;
}

/** Capitalizes an API message and adds a period. */
export function toSentence(text: string): string {
  return capitalizeMessage(text).replace(/(?<![.?])$/, '.');
}

/** Converts the RFC 3339 times in the API's text to the browser's time zone. */
export function localizeTimes(text: string): string {
  return text.replace(/\d{4}-\d\d-\d\dT[\d:.]+Z/g, (time) =>
    Number.isNaN(Date.parse(time)) ? time : DATE_TIME.format(Date.parse(time)),
  );
}

export function formatClock(ms: number): string {
  return CLOCK.format(ms);
}

export function formatDateTime(time: Timestamp): string {
  return DATE_TIME.format(timestampMs(time));
}

/** Formats how long ago `time` was, such as `90 minutes`. The replica's clock can be ahead of the browser's. */
export function formatAge(time: Timestamp): string {
  return formatRoughDuration(Math.max(0, Math.ceil((Date.now() - timestampMs(time)) / 1000)));
}

/** Returns null if `time` has passed. */
export function formatTimeLeft(time: Timestamp): string | null {
  const seconds = Math.ceil((timestampMs(time) - Date.now()) / 1000);
  return seconds > 0 ? formatRoughDuration(seconds) : null;
}

/** Returns the name under which a customer record stores its own value for the limit. */
export function getStoredLimitName({ name, target }: Counter): string {
  return name || (target?.rule ?? '');
}

const MODE_TITLES: Readonly<Record<string, string>> = {
  open: 'Open: all requests allowed',
  closed: 'Closed: all requests rejected',
  local: 'Local counters',
};

/** A 0 on a rule or on a named limit is an ordinary limit. */
export function isBlockingOverride({ target, effect }: Override): boolean {
  if (target?.rule !== '' || target.entries.length === 0) return false;
  return effect.case === 'limit' && Number.parseInt(effect.value, 10) === 0;
}

export function formatEffect(override: Override): string {
  const { effect } = override;
  if (effect.case === 'scale') return `${effect.value}× the limit`;
  if (effect.case === 'mode') return MODE_TITLES[effect.value] ?? effect.value;
  return isBlockingOverride(override) ? 'Blocked' : groupDigits(effect.value ?? '');
}

/** Returns one sentence for each reason why a client's rejections may be missing. A crowd may or may not include the client. */
export function listRejectionGaps({ gaps, crowds }: ListRejectionsResponse): string[] {
  const unrecorded = crowds.map(
    ({ summary, descriptor, lastAt }) =>
      `${groupDigits(summary)} rejected too many requests with ${descriptor} to record each client, most recently on ${lastAt && formatDateTime(lastAt)}`,
  );
  return [...unrecorded, ...gaps.map(localizeTimes)].map((gap) => toSentence(`Incomplete: ${gap}`));
}

/** Returns what stopped replicas did not keep. That says nothing about the client's next request, so it changes no verdict. */
export function listPastGaps({ pastGaps }: ListRejectionsResponse): string[] {
  return pastGaps.map((gap) => toSentence(capitalize(localizeTimes(gap))));
}

/** Whether the client was rejected under another descriptor than its own. A replica of 0.17 names no client. */
export function hasOtherClient({ client, descriptor }: Rejection): boolean {
  return client !== '' && client !== descriptor;
}

/** A crowd is no evidence that the client sends its descriptor. */
export function isOnlyCrowd(
  descriptor: string,
  listing: ListRejectionsResponse | undefined,
): boolean {
  const { crowds = [], rejections = [] } = listing ?? {};
  return (
    crowds.some((crowd) => crowd.descriptor === descriptor) &&
    !rejections.some(({ request }) => request.includes(descriptor))
  );
}

export function formatImportCounts(counts: ImportCounts | undefined): string {
  const kinds = ['added', 'changed', 'removed', 'unchanged'] as const;
  return kinds.map((kind) => `${formatNumber(counts?.[kind] ?? 0)} ${kind}`).join(', ');
}
