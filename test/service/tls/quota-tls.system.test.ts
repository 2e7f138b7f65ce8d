/** Reloading the certificates of quota peers. */
import { cpSync, readFileSync, rmSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { connect, type TLSSocket } from 'node:tls';
import { fileURLToPath } from 'node:url';
import { beforeEach, expect, it, onTestFinished } from 'vitest';
import { PeerListener } from '../../../src/quota/peers/transport/peer-listener.ts';
import type { PeerRejection } from '../../../src/quota/peers/transport/peer-rejection.ts';
import { readPeerTls, watchPeerTls } from '../../../src/service/tls/quota-tls.ts';
import { createLimitsDirectory } from '../../config/support.ts';
import { until } from '../../support/child.ts';
import { createTestLogger } from '../../support/test-logger.ts';

const resolvePem = (name: string): string => {
  const area = name.startsWith('foreign') ? 'quota/peers' : 'protocol';
  return fileURLToPath(new URL(`../../${area}/tls/${name}.pem`, import.meta.url));
};
const WAIT_MS = 20_000;

let folder = '';
const path = (name: string): string => join(folder, name);
const copyPem = (file: string, name: string): void => cpSync(resolvePem(name), path(file));
beforeEach(() => {
  folder = createLimitsDirectory();
  copyPem('cert', 'server');
  copyPem('key', 'server.key');
  copyPem('ca', 'ca');
});

async function startListener() {
  const files = { certPath: path('cert'), keyPath: path('key'), caPath: path('ca') };
  const tls = readPeerTls(files);
  const rejections: PeerRejection[] = [];
  const listener = new PeerListener({
    listen: { host: 'localhost', port: 0 },
    tls,
    onConnection: (socket) => socket.write('welcome'),
    onRejected: (rejection) => rejections.push(rejection),
  });
  const port = await listener.listen();
  const { logger, lines } = createTestLogger();
  const stop = watchPeerTls(files, tls, logger)((renewed) => listener.reloadTls(renewed));
  onTestFinished(stop);
  onTestFinished(() => listener.close());
  return { port, refused: rejections, lines };
}

interface Attempt {
  readonly socket: TLSSocket;
  readonly subject: string;
  readonly isAccepted: boolean;
}

/** Connects as a peer with the named certificate. Resolves when it is accepted or rejected. */
async function connectAs(port: number, name: string): Promise<Attempt> {
  const [cert, key] = [readFileSync(resolvePem(name)), readFileSync(resolvePem(`${name}.key`))];
  const options = { port, host: '127.0.0.1', cert, key, ALPNProtocols: ['h2'] };
  const socket = connect({ ...options, rejectUnauthorized: false });
  onTestFinished(() => void socket.destroy());
  const isAccepted = await new Promise<boolean>((resolve) => {
    socket.once('data', () => resolve(true));
    socket.once('close', () => resolve(false));
    socket.on('error', () => resolve(false));
  });
  return { socket, subject: socket.getPeerX509Certificate()?.subject ?? '', isAccepted };
}

it('serves a renewed certificate without a restart and keeps existing connections', async () => {
  const { port, lines } = await startListener();
  const before = await connectAs(port, 'envoy');
  expect(before).toMatchObject({ subject: 'CN=server', isAccepted: true });
  for (const name of ['stranger', 'envoy']) {
    copyPem('cert', name);
    copyPem('key', `${name}.key`);
    await until(
      async () => (await connectAs(port, 'envoy')).subject,
      (subject) => subject === `CN=${name}`,
      WAIT_MS,
    );
  }
  expect(before.socket.closed).toBe(false);
  expect(lines.join('\n')).toContain('quota peers: the certificates were reloaded');
});

it.each([
  ['is emptied', () => truncateSync(path('ca')), 'contains no certificate'],
  ['is truncated', () => truncateSync(path('ca'), 100), 'has a PEM block without an END line'],
  ['is deleted', () => rmSync(path('ca')), 'ENOENT'],
])('keeps the previous CA and logs once when its file %s', async (_, corrupt, cause) => {
  const { port, lines } = await startListener();
  corrupt();
  await until(
    () => lines.join('\n'),
    (text) => text.includes('keeping the previous client CA files'),
    WAIT_MS,
  );
  expect(lines.join('\n')).toContain(cause);
  expect(await connectAs(port, 'envoy')).toMatchObject({ isAccepted: true });
  expect(lines).toHaveLength(1);
});

it('a new CA closes connections that it does not trust and reports rejected peers', async () => {
  const { port, refused: rejections } = await startListener();
  const before = await connectAs(port, 'envoy');
  const isClosed = new Promise((resolve) => before.socket.once('close', resolve));
  copyPem('ca', 'foreign');
  await isClosed;
  expect(await connectAs(port, 'envoy')).toMatchObject({ isAccepted: false });
  expect(await connectAs(port, 'foreign')).toMatchObject({ isAccepted: true });
  expect(rejections).toMatchObject([
    { cause: 'certificate', address: expect.stringContaining('127.0.0.1'), subject: 'CN=envoy' },
  ]);
});
