/** Repeats recipes.test.ts with three replicas, of which one has two workers. The replica that is asked has rejected nothing. */
import { test } from 'vitest';
import { startAdminReplica, startOwnRedis } from '../../support/admin-replica.ts';
import { until } from '../../support/child.ts';
import {
  buildCaseFiles,
  exhaustLimit,
  listRejectionCases,
} from '../../support/docs/rejection-cases.ts';
import { formatRequest } from '../../support/replica-pair.ts';
import { startService } from '../../support/service.ts';
import { expectRejection } from './recipe-cases.ts';

/** Half of the queries that a replica may have open. */
const SEARCHES_AT_ONCE = 8;

test('finds every limit of every recipe on the other replicas', async () => {
  const cases = listRejectionCases();
  const options = { files: buildCaseFiles(cases), redisPort: (await startOwnRedis()).port };
  await using workers = await startService({ ...options, env: { WORKERS: '2' } });
  const [other, asked] = [await startAdminReplica(options), await startAdminReplica(options)];
  const ports = [workers.ports.http, other.httpPort];
  for (const [index, given] of cases.entries())
    await exhaustLimit(given, async (domain, text) => {
      const request = { method: 'POST', body: formatRequest(domain, text) };
      const response = await fetch(`http://127.0.0.1:${ports[index % 2]}/json`, request);
      await response.arrayBuffer();
      return response.status;
    });

  const searches = cases.flatMap((given) => given.ids.map((id) => ({ given, id }))).values();
  const explainRest = async (): Promise<void> => {
    for (const { given, id } of searches) {
      // On a busy machine, a replica may answer late.
      const lines = await until(
        () => asked.weir('explain', given.domain, id),
        (all) => /on 3 running replicas/.test(all.join()) && !/did not respond/.test(all.join()),
      );
      expectRejection(lines, given, id);
    }
  };
  await Promise.all(Array.from({ length: SEARCHES_AT_ONCE }, explainRest));
});
