/** Separate from timing.ts because vitest.config.ts cannot import the test API. */
const PREFIX = 'timing assertion failed: ';

/** The retry policy of all tests. The configuration can match an error only by its message. */
export const TIMING_RETRY = { count: 2, condition: new RegExp(`^${PREFIX}`) };

/** A failed assertion inside `expectTiming`. */
export class TimingError extends Error {
  override readonly name = 'TimingError';

  constructor(cause: Error) {
    super(PREFIX + cause.message, { cause });
  }
}
