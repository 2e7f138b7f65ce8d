/** Tells the patches and files that configure rate limiting from those that only mention it. */
import type { Message } from './message.ts';

const RATE_LIMIT =
  /\brate_?limits\b|(?<!local_)\brate_?limit\.v\d|envoy\.(?:filters\.\w+\.)?rate_?limit\b(?!:)|(?:request|stream_?done)_?quota_?mode|rate_?limits_?override_?option/i;

/** Whether the text names the filter, its lists or its modes. A header such as x-ratelimit-limit or metadata in a log does not count. */
export const mentionsRateLimiting = (text: string): boolean => RATE_LIMIT.test(text);

/** Scripts and log formats are left out, because they only read what the filter wrote. */
export const changesRateLimiting = (patch: Message): boolean =>
  mentionsRateLimiting(
    JSON.stringify(patch, (_, value: unknown) =>
      typeof value === 'string' && /[%\n]/.test(value) ? '' : value,
    ),
  );
