import { expect, test } from 'vitest';
import { createStatsdReporter } from '../../../src/service/monitoring/statsd.ts';
import { freePort } from '../../support/free-ports.ts';
import { startStatsd } from '../../support/servers/statsd-server.ts';
import { createTestLogger } from '../../support/test-logger.ts';
import { createTestTelemetry } from '../../telemetry/test-telemetry.ts';

test('logs and skips a mogrifier with an invalid pattern', () => {
  const { logger, lines } = createTestLogger();
  const settings = {
    dialect: 'dogstatsd',
    protocol: 'udp',
    host: '127.0.0.1',
    port: 1,
    isOptional: false,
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

test('an optional server that is missing causes no log line and no buffering, and gets the counts once it listens', async () => {
  const { logger, lines } = createTestLogger();
  const { telemetry } = createTestTelemetry();
  let reads = 0;
  telemetry.registerComponentStat('runtime.load_attempts', 'counter', () => {
    reads += 1;
    return 3;
  });
  const address = { protocol: 'tcp', host: '127.0.0.1', port: await freePort() } as const;
  const format = { dialect: 'statsd', tags: [], mogrifiers: [] } as const;
  const settings = { ...address, ...format, everyMs: 1000, isOptional: true };
  const reporter = createStatsdReporter(settings, telemetry, logger);

  await reporter.report();
  await reporter.report();
  expect(reads).toBe(0);

  await using server = await startStatsd(address.port);
  await reporter.stop(60_000);
  await expect
    .poll(() => server.lines)
    .toContainEqual(expect.stringMatching(/runtime\.load_attempts:3\|c$/));
  expect(lines).toEqual([]);
});
