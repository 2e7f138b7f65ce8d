/** The CLI against another release, whose responses lack fields or have additional ones. */
import { expect, test } from 'vitest';
import { startHttpServer } from '../integration/http-server.ts';
import { runAdminCli } from '../support/admin-replica.ts';
import { NO_TERMINAL } from '../support/terminal.ts';

const RESPONSES: Readonly<Record<string, object>> = {
  GetStatus: { replicas: [{}, { name: 'b', requestsPerSecond: 2 }], notices: [{ text: 'look' }] },
  GetTop: {
    limits: [{}, { target: { domain: 'd' }, isTrial: true }],
    refused: [{}],
    limitsTotal: 2,
  },
  ListOverrides: { overrides: [{}, { target: { entries: [{}] }, scale: 2 }], standing: 3 },
  ClearOverrides: { cleared: [{ mode: 'open' }] },
  GetCounters: { counters: [{}, { unknown: 'away', isTrial: true }] },
  CreditCounters: { effects: [] },
  DeleteCustomer: { effects: [] },
  Tail: { decisions: [{}, { counters: [{}, { allows: '1/day', unknown: 'store' }] }], leftOut: 1 },
};

async function startServer(responses = RESPONSES): Promise<string> {
  const { address } = await startHttpServer((request, response) => {
    const method = request.url?.split('/').at(-1) ?? '';
    response.end(JSON.stringify(responses[method] ?? {}));
  });
  return address;
}

test('shows the fields that are present', async () => {
  const server = await startServer();
  const run = async (...args: string[]) => {
    const lines = await runAdminCli({}, [...args, '--server', server]);
    return lines.map((line) => String(line).replaceAll(/ {2,}/g, ' | '));
  };
  const reason = ['--reason', 'x'];
  const status = await run('status');
  expect(status.slice(0, 3)).toEqual([
    '1',
    '2 replicas, 1 rule set, 2 requests/s, 0 rejected/s',
    '! look',
  ]);
  expect(await run('top')).toEqual(
    expect.arrayContaining(['2 of 2 limits', expect.stringContaining('shadow mode')]),
  );
  expect(await run('override', 'list')).toContainEqual(
    expect.stringContaining('2 times the limit'),
  );
  expect((await run('override', 'clear', 'd', ...reason))[1]).toContain('cleared: : open');
  expect((await run('counter', 'get', 'd', 'a=1')).join('\n')).toContain('away');
  expect(await run('counter', 'reset', 'd', 'a=1', ...reason)).toEqual(['0']);
  expect(await run('customer', 'delete', 'd', 'a=1', ...reason)).toEqual([
    '1',
    "weir: nothing to delete: 'a=1' has no record",
  ]);
});

test('tail shows decisions with missing fields', async () => {
  const server = await startServer();
  const end = new AbortController();
  const lines: string[] = [];
  const tail = runAdminCli(
    {},
    ['tail', '--server', server],
    { ...NO_TERMINAL, signal: end.signal },
    lines,
  );
  await expect.poll(() => lines.length).toBeGreaterThan(2);
  end.abort();
  expect((await tail)[0]).toBe(0);
  expect(lines.join('\n')).toContain('1/day, degraded: store');
  expect(lines.join('\n')).toContain('1 line dropped');
});

test('top refreshes until it is interrupted', { tags: 'slow' }, async () => {
  const end = new AbortController();
  let drawn = 0;
  const terminal = { width: 80, clear: () => void (drawn += 1), signal: end.signal };
  const top = runAdminCli({}, ['top', '--server', await startServer()], terminal);
  await expect.poll(() => drawn).toBeGreaterThan(1);
  end.abort();
  expect((await top)[0]).toBe(0);
});

test('--json prints the response as received, with unknown fields and without absent ones', async () => {
  const status = {
    future: 1,
    replicas: [{ name: 'a', startedAt: '2026-01-01T00:00:00Z', extra: [] }],
  };
  const server = await startServer({ GetStatus: status });
  const [code, ...lines] = await runAdminCli({}, ['status', '--json', '--server', server]);
  expect([code, lines.join('\n')]).toEqual([0, JSON.stringify(status, null, 2)]);
});
