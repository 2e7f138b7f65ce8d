/** Repeats recipes.system.test.ts for every limit of every recipe, each in a domain of its own, and with several replicas. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { startAdminReplica, startOwnRedis } from '../support/admin-replica.ts';
import {
  buildCaseFiles,
  exhaustLimit,
  listRejectionCases,
} from '../support/docs/rejection-cases.ts';
import { describeWithChromium } from '../support/programs.ts';
import { formatRequest } from '../support/replica-pair.ts';
import { startService } from '../support/service.ts';
import { expectRejection, openConsole, searchWithEnter } from './recipe-search.ts';

const CASES = listRejectionCases();
const FILES = buildCaseFiles(CASES);
const SEARCHES = CASES.flatMap((given) => given.ids.map((id) => ({ given, id })));
/** With several replicas, each search takes a second or two, so each recipe gets one. */
const SAMPLE = [
  ...new Map(SEARCHES.map((item) => [item.given.title.split(':')[0], item])).values(),
];
const TIMEOUT = { timeout: 900_000 };

function sendTo(port: number | string) {
  return async (domain: string, text: string): Promise<number> => {
    const request = { method: 'POST', body: formatRequest(domain, text) };
    const response = await fetch(`http://127.0.0.1:${port}/json`, request);
    await response.arrayBuffer();
    return response.status;
  };
}

/** The replica that serves the console has rejected nothing. */
async function startFleet(chromiumPath: string) {
  const options = { files: FILES, redisPort: (await startOwnRedis()).port };
  const workers = await startService({ ...options, env: { WORKERS: '2' } });
  onTestFinished(() => workers[Symbol.asyncDispose]());
  const [other, asked] = [await startAdminReplica(options), await startAdminReplica(options)];
  for (const [index, { given }] of SAMPLE.entries())
    await exhaustLimit(given, sendTo(index % 2 ? workers.ports.http : other.httpPort));
  await expect
    .poll(async () => (await asked.weir('explain', CASES[0]?.domain ?? '', 'nobody')).join())
    .toContain('on 3 running replicas');
  return {
    page: await openConsole(chromiumPath, asked.url),
    stopOthers: () => Promise.all([workers.stop(), other.stop()]),
  };
}

describeWithChromium("the console's search finds every limit of every recipe", (chromiumPath) => {
  test('while it rejects the client, and after its window has reset', TIMEOUT, async () => {
    // The replica's clock stands still, so the recipes keep their periods. Within a day, every fixed window ends.
    vi.useFakeTimers({ toFake: ['Date'], now: Date.UTC(2027, 0, 31, 12) });
    onTestFinished(() => void vi.useRealTimers());
    const replica = await startAdminReplica({ files: FILES });
    const page = await openConsole(chromiumPath, replica.url);
    for (const given of CASES) await exhaustLimit(given, sendTo(replica.httpPort));
    for (const { given, id } of SEARCHES) {
      // Only the named domain is searched for usage too, which must not distract from the rejection.
      await expectRejection(page, given, id, `${given.domain} ${id}`);
      expect(await page.locator('.verdict strong').innerText(), given.title).toMatch(
        /^(?:Rejected|Locked out|Blocked|Another limit rejects these requests)$/,
      );
    }
    vi.setSystemTime(Date.now() + 23 * 3_600_000);
    for (const { given, id } of SEARCHES) await expectRejection(page, given, id);
  });

  test('on two other replicas, of which one has two workers', TIMEOUT, async () => {
    const { page } = await startFleet(chromiumPath);
    for (const { given, id } of SAMPLE) await expectRejection(page, given, id);
  });

  test('after the replicas that rejected the client have stopped', TIMEOUT, async () => {
    const { page, stopOthers } = await startFleet(chromiumPath);
    await stopOthers();
    // A stopping replica keeps the descriptor that caused each rejection, but not the rest of the request.
    const kept = SAMPLE.filter(({ given, id }) => given.descriptor.includes(`=${id}`));
    const lost = SAMPLE.filter((search) => !kept.includes(search));
    expect(Math.min(kept.length, lost.length)).toBeGreaterThan(0);
    for (const { given, id } of kept) await expectRejection(page, given, id);
    for (const { id } of lost) {
      await searchWithEnter(page, id);
      // The list or the client's page says so, depending on whether the client still has usage.
      await page.getByText("by another descriptor's limit up to").first().waitFor();
    }
  });
});
