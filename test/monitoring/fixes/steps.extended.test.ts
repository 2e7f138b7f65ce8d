/** Follows the runbooks' steps that need several Envoys, certificates or a query. steps.test.ts has the cheaper ones. */
import { copyFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { parse } from 'yaml';
import { createLimitsDirectory } from '../../config/support.ts';
import { resolvePem } from '../../protocol/tls/pems.ts';
import { useTestCertificates } from '../../support/docs/certificates.ts';
import { parseAssignments, readCodeBlock } from '../../support/docs/code-blocks.ts';
import { freePort } from '../../support/free-ports.ts';
import { describeWithEnvoy, describeWithPrometheus } from '../../support/programs.ts';
import type { Envoy } from '../../support/servers/envoy.ts';
import { evaluate, parsePage, type Scrape } from '../promtool.ts';
import { buildLimits, startFleet } from '../real-fleet.ts';

const ANN = { 'x-user': 'ann' };

describeWithEnvoy('with a real Envoy', (envoyPath) => {
  test("Envoy's renewed certificate takes effect with a restart, and not before", async () => {
    const folder = createLimitsDirectory();
    const install = (name: string): void => {
      copyFileSync(resolvePem(`renewed/${name}`), join(folder, 'tls.crt'));
      copyFileSync(resolvePem(`renewed/${name}.key`), join(folder, 'tls.key'));
    };
    const readExample = (text: string): string => readCodeBlock('guides/security.md', text);
    const env = {
      ...parseAssignments(useTestCertificates(readExample('GRPC_SERVER_USE_TLS'))),
      GRPC_CLIENT_TLS_CACERT: resolvePem('renewed/old-ca'),
      GRPC_CLIENT_TLS_SAN: 'localhost',
    };
    const socket = readExample('transport_socket').replaceAll(
      '/etc/envoy/weir/tls',
      `${folder}/tls`,
    );
    const cluster = parse(useTestCertificates(socket));
    await using fleet = await startFleet({ limits: buildLimits(1), env });

    install('ended');
    const running = await fleet.addEnvoy(envoyPath, { cluster });
    expect(await running.statuses(2, '/', ANN)).toEqual([200, 200]);
    await fleet.a.awaitLog(/CERT_HAS_EXPIRED/);
    install('kept');
    expect(await running.statuses(2, '/', ANN)).toEqual([200, 200]);
    const restarted = await fleet.addEnvoy(envoyPath, { cluster });
    expect(await restarted.statuses(2, '/', ANN)).toEqual([200, 429]);
  });

  describeWithPrometheus('and promtool', () => {
    test('the query in Bypassed names the one Envoy whose calls fail', async () => {
      await using fleet = await startFleet();
      const envoys: Record<string, Envoy> = {
        right: await fleet.addEnvoy(envoyPath),
        wrong: await fleet.addEnvoy(envoyPath, { port: 'debug' }),
      };
      const scrapes: Scrape[] = [];
      while (scrapes.length <= 10) {
        const pages = Object.entries(envoys).map(async ([name, envoy]) => {
          await envoy.statuses(3, '/', ANN);
          return parsePage(await envoy.prometheus(), `job="envoy",instance="${name}"`);
        });
        scrapes.push(new Map((await Promise.all(pages)).flat()));
      }
      const query = `group by (instance) (${readCodeBlock('runbooks.md', 'topk(1')} > 0)`;
      expect(await evaluate(scrapes, [[5, query, 'instance="wrong"']], { groups: [] })).toBe('');
    });
  });
});

describeWithPrometheus('with promtool', () => {
  test('the query in Fallback names the replica that has never reached Redis', async () => {
    await using fleet = await startFleet({ replicas: [{}, { redisPort: await freePort() }] });
    const { a, b } = fleet;
    await Promise.all([a.send('user=u#', 9), b.send('user=u#', 9)]);
    await b.awaitMetric(/weir_problem\{kind="fallback"/);
    await fleet.record(2, () => b.send('user=u#', 9));
    const query = readCodeBlock('runbooks.md', 'kind="fallback"');
    expect(await fleet.check([[1, query, `instance="${b.service.ports.metrics}"`]])).toBe('');
    await a.awaitStatus(/^0\n1 replica/);
    await b.awaitStatus(/^1\n.*other replicas are unreachable/s);
  });
});
