import { expect, test } from 'vitest';
import type { DomainRules } from '../../../src/core/rules/domain-rules.ts';
import { createLoadListener } from '../../../src/service/monitoring/load-listener.ts';
import { Logger } from '../../../src/telemetry/logger.ts';
import { createTestTelemetry } from '../../telemetry/test-telemetry.ts';

test('warns when a load leaves requests without limits', () => {
  const lines: string[] = [];
  const write = (line: string): number => lines.push(line.replace(/^time="[^"]*" /, '').trimEnd());
  const listener = createLoadListener({
    telemetry: createTestTelemetry().telemetry,
    logger: new Logger({ level: 'WARN', format: 'text', write, now: () => 0 }),
    audit: () => {},
    onLoaded: () => {},
    failureMode: 'error',
  });
  const set = { version: 1, domains: new Map(), brokenDomains: new Set<string>() };
  const counts = { rules: 0, compiledDomains: 0, durationMs: 1, warnings: [], errors: 0 };
  listener.loaded(set, { ...counts, files: 1, domains: 1 });
  expect(lines).toEqual([]);
  const load = (...names: string[]): void => {
    const domains = new Map(names.map((name) => [name, {} as DomainRules]));
    listener.loaded({ ...set, domains }, { ...counts, files: names.length, domains: names.length });
  };
  load('shop', 'cart');
  load('shpo', 'cart');
  expect(lines.splice(0)).toEqual([
    // Only reloads are logged at the default level.
    expect.stringContaining('level=info msg="limits loaded"'),
    expect.stringContaining('level=info msg="limits loaded"'),
    'level=warning msg="domains were removed, so all their requests are allowed" count=1 domains=shop',
  ]);
  load();
  expect(lines).toEqual([
    expect.stringContaining('level=info msg="limits loaded"'),
    'level=warning msg="no limits are loaded, so all requests are allowed" files=0',
    'level=warning msg="domains were removed, so all their requests are allowed" count=2 domains="shpo, cart"',
  ]);
});
