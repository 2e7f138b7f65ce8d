/** Reads a descriptor's `concurrent` key, which limits the number of requests in flight. */

import { parseDuration } from '../../core/duration.ts';
import { COUNT_MAX } from '../../core/rules/limit.ts';
import type { LimitConfig } from '../../core/rules/limits-file.ts';
import { Unit } from '../../core/rules/unit.ts';
import { WINDOW_SECONDS_MAX } from '../../core/rules/window.ts';
import { formatShownFields } from '../schema/shown-fields.ts';
import { isTreeMap, type TreeMap } from '../yaml/tree.ts';
import { asString, type DescriptorProblems } from './matchers.ts';
import { readPlans } from './plans.ts';

/** Also the suffix of the limit's metric name. */
const KEY = 'concurrent';

const EXPIRES_SYNTAX = /^\d{1,9} ?[smhd]$/;

const ERRORS = {
  requests: 'requests is missing: set it to the maximum number of concurrent requests',
  expires: 'expires is missing: set it to the longest time a request can take, such as 5m',
  name: "the name 'concurrent' is reserved for the concurrency limit: rename that entry of rate_limits",
};

export function readConcurrent(
  item: TreeMap,
  rateLimits: readonly LimitConfig[],
  problems: DescriptorProblems,
): LimitConfig | undefined {
  const { concurrent: tree } = item;
  if (!isTreeMap(tree)) return undefined;
  const requests = typeof tree['requests'] === 'number' ? tree['requests'] : null;
  if (requests === null) problems.error([KEY, 'requests'], ERRORS.requests);
  const expiresMs = readExpires(asString(tree['expires']), problems);
  if (rateLimits.some(({ label }) => label === KEY)) problems.error([KEY], ERRORS.name);
  return {
    requestsPerUnit: requests ?? 0,
    unit: Unit.UNKNOWN,
    unlimited: false,
    name: '',
    replaces: [],
    expiresMs,
    label: KEY,
    ...readPlans(tree, { error: (path, text) => problems.error([KEY, ...path], text) }, COUNT_MAX),
    displayLines: [
      `${KEY}: {requests: ${requests}, expires: ${asString(tree['expires'])}}`,
      ...formatShownFields(tree, KEY),
      ...formatShownFields(item, 'descriptor'),
    ],
  };
}

/** Returns the duration in milliseconds. If the text is invalid, reports an error and returns a placeholder. */
function readExpires(text: string, problems: DescriptorProblems): number {
  const path = [KEY, 'expires'];
  const ms = parseDuration(text, EXPIRES_SYNTAX);
  if (text === '') problems.error(path, ERRORS.expires);
  else if (ms === null) {
    problems.error(path, `invalid duration '${text}': use a value such as 30s, 5m, 2h or 1d`);
  } else if (ms < 1000 || ms > WINDOW_SECONDS_MAX * 1000) {
    problems.error(path, `expires must be between 1 second and 10 years, not ${text}`);
  }
  return ms ?? 1000;
}
