/** The xDS client's settings, from the variable to the exchange with a control plane. */
import { once } from 'node:events';
import { createServer } from 'node:tls';
import { ServerCredentials } from '@grpc/grpc-js';
import { describe, expect, onTestFinished, test } from 'vitest';
import { createXdsFeed } from '../../../src/service/xds-source.ts';
import type { Environment } from '../../../src/settings/read-settings.ts';
import { ControlPlane, startControlPlane } from '../../config/xds/control-plane.ts';
import { readPem, resolvePem } from '../../protocol/tls/pems.ts';
import { freePort } from '../../support/free-ports.ts';
import { parseTestSettings } from '../../support/settings.ts';
import { createTestLogger } from '../../support/test-logger.ts';
import { createTestTelemetry } from '../../telemetry/test-telemetry.ts';

/** Returns a function that reads the log. */
async function startFeed(port: number, env: Environment): Promise<() => string> {
  const { xds } = parseTestSettings({
    CONFIG_TYPE: 'GRPC_XDS_SOTW',
    CONFIG_GRPC_XDS_SERVER_URL: `127.0.0.1:${port}`,
    ...env,
  }).limits;
  if (xds === null) throw new Error('xDS is disabled');
  const { logger, lines } = createTestLogger();
  const { telemetry } = createTestTelemetry();
  const feed = createXdsFeed(xds, {
    telemetry,
    logger,
    needsDomain: false,
    onInitialized: () => {},
  });
  onTestFinished(() => feed.close());
  await feed.start(() => {});
  return () => lines.join('');
}

test('CONFIG_GRPC_XDS_CLIENT_ADDITIONAL_HEADERS reach the control plane', async () => {
  const server = await startControlPlane();
  await startFeed(server.port, {
    CONFIG_GRPC_XDS_CLIENT_ADDITIONAL_HEADERS: 'X-Team:edge,x-key:a:b',
  });
  await expect.poll(() => server.headers[0]).toMatchObject({ 'x-team': 'edge', 'x-key': 'a:b' });
});

test('XDS_CLIENT_MAX_MSG_SIZE_IN_BYTES refuses a larger response', async () => {
  const server = await startControlPlane();
  server.set([{ name: 'shop', domain: 'shop' }]);
  const readLog = await startFeed(server.port, { XDS_CLIENT_MAX_MSG_SIZE_IN_BYTES: '50' });
  await expect.poll(readLog).toMatch(/larger than max \(\d+ vs\.? 50\)/);
});

describe('with TLS', { tags: 'slow' }, () => {
  test.each([
    ['server', '', /connected to the xDS/],
    ['envoy', '', /does not match certificate/],
    ['server', '127.0.0.2', /does not match certificate/],
    ['envoy', 'envoy.test', /connected to the xDS/],
    ['server', 'envoy.test', /does not match certificate/],
  ])(
    'the %s certificate with CONFIG_GRPC_XDS_SERVER_TLS_SAN=%s logs %s',
    async (name, san, line) => {
      using server = new ControlPlane();
      const pair = { cert_chain: readPem(name), private_key: readPem(`${name}.key`) };
      await server.listen(0, ServerCredentials.createSsl(null, [pair]));
      const readLog = await startFeed(server.port, {
        CONFIG_GRPC_XDS_SERVER_USE_TLS: 'true',
        CONFIG_GRPC_XDS_SERVER_TLS_CACERT: resolvePem('ca'),
        CONFIG_GRPC_XDS_SERVER_TLS_SAN: san,
      });
      await expect.poll(readLog).not.toBe('');
      expect(readLog()).toMatch(line);
    },
  );
});

test.each(['', 'dns:///', 'ipv4:'])(
  'the address in %s127.0.0.1 is not sent as SNI, which Node refuses',
  async (scheme) => {
    const serverName = Promise.withResolvers<string>();
    await using server = createServer({
      SNICallback: (name, finish) => {
        serverName.resolve(name);
        finish(new Error('the test needs only the name'));
      },
    });
    const port = await freePort();
    await once(server.listen(port, '127.0.0.1'), 'listening');
    await startFeed(port, {
      CONFIG_GRPC_XDS_SERVER_URL: `${scheme}127.0.0.1:${port}`,
      CONFIG_GRPC_XDS_SERVER_USE_TLS: 'true',
    });
    expect(await serverName.promise).toBe('127.0.0.1.address.invalid');
  },
);

test('the backoff settings decide the delays between attempts', { tags: 'slow' }, async () => {
  const readLog = await startFeed(await freePort(), {
    XDS_CLIENT_BACKOFF_INITIAL_INTERVAL: '110ms',
    XDS_CLIENT_BACKOFF_RANDOM_FACTOR: '1.5',
    XDS_CLIENT_BACKOFF_MAX_INTERVAL: '200ms',
    XDS_CLIENT_BACKOFF_JITTER: 'false',
  });
  const readDelays = () =>
    readLog()
      .match(/(?<=retry=)\d+/g)
      ?.slice(0, 3);
  await expect.poll(readDelays).toEqual(['110', '165', '200']);
});
