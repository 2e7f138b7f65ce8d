import { expect, test } from 'vitest';
import { createStatsdReporter } from '../../../src/service/monitoring/statsd.ts';
import { createTestLogger } from '../../support/test-logger.ts';
import { createTestTelemetry } from '../../telemetry/test-telemetry.ts';

test('logs and skips a mogrifier with an invalid pattern', () => {
  const { logger, lines } = createTestLogger();
  const settings = {
    dialect: 'dogstatsd',
    protocol: 'udp',
    host: '127.0.0.1',
    port: 1,
    everyMs: 1000,
    tags: [],
    mogrifiers: [{ name: 'A', pattern: '(', to: 'x', tags: [] }],
  } as const;
  expect(createStatsdReporter(settings, createTestTelemetry().telemetry, logger)).not.toBeNull();
  expect(lines).toEqual([
    expect.stringMatching(
      /skipping an invalid mogrifier.*DOG_STATSD_MOGRIFIER_A_PATTERN is not a valid/,
    ),
  ]);
});
