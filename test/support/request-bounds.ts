import type { RequestBounds } from '../../src/core/rules/request-bounds.ts';
import { buildRateLimitOptions } from '../../src/service/limiter-options.ts';
import { parseTestSettings } from './settings.ts';

/** The handler options for default settings, with logging disabled. */
export const DEFAULT_RATE_LIMIT_OPTIONS = {
  ...buildRateLimitOptions(parseTestSettings({})),
  logFailure: () => {},
};
export const DEFAULT_REQUEST_BOUNDS: RequestBounds = DEFAULT_RATE_LIMIT_OPTIONS.bounds;
