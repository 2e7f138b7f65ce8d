/** An intermediate CA is a trust anchor for clients, and every other check of the chain still applies. */
import { Client, credentials } from '@grpc/grpc-js';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { GrpcJsServer } from '../../../src/protocol/grpc-js/grpc-js-server.ts';
import { NativeServer } from '../../../src/protocol/native/native-server.ts';
import type { UnaryHandler } from '../../../src/protocol/rpc-server.ts';
import { TlsContext } from '../../../src/protocol/tls/tls-context.ts';
import { createListenerOptions } from '../listener-options.ts';
import { readPems } from './intermediate.ts';

const key = readPems('leaf.key');
const echo: UnaryHandler = (request, call) => call.reply(request);
const options = createListenerOptions({ unary: new Map([['/test/Echo', echo]]) });
const identity = (bytes: Buffer): Buffer => bytes;

function buildTls(cas: string) {
  return { cert: readPems('sibling-leaf sibling'), key, clientCa: readPems(cas), clientSan: '' };
}

async function listen(server: NativeServer | GrpcJsServer): Promise<number> {
  onTestFinished(() => server.drain(0));
  return server.listen();
}

function isAccepted(port: number, chain: string): Promise<boolean> {
  const tls = credentials.createSsl(readPems('root'), key, readPems(chain));
  const client = new Client(`127.0.0.1:${port}`, tls, {
    'grpc.ssl_target_name_override': 'localhost',
  });
  return new Promise((resolve) => {
    client.makeUnaryRequest('/test/Echo', identity, identity, Buffer.of(1), (error) => {
      client.close();
      resolve(error === null);
    });
  });
}

const LISTENERS = {
  native: (cas: string) => new NativeServer({ ...options, tls: new TlsContext(buildTls(cas)) }),
  'grpc-js': (cas: string) => new GrpcJsServer({ ...options, tls: buildTls(cas) }),
};

describe.each(Object.entries(LISTENERS))('the %s listener', (_name, create) => {
  test.each([
    ['issuing', 'issuing-leaf', true],
    ['issuing', 'issuing-leaf issuing root', true],
    ['root', 'issuing-leaf issuing', true],
    ['root issuing', 'issuing-leaf', true],
    ['expired issuing', 'issuing-leaf', true],
    ['issuing', 'sibling-leaf sibling root', false],
    ['issuing', 'forged-issuing-leaf forged-issuing', false],
    ['issuing', 'forged-issuing-leaf issuing', false],
    ['issuing', 'too-deep-leaf too-deep', false],
    ['issuing', 'issuing-expired-leaf', false],
    ['issuing', 'issuing-server-leaf', false],
    ['expired', 'expired-leaf', false],
    ['servers-only', 'servers-only-leaf', false],
    ['constrained', 'constrained-leaf', false],
    ['not-a-ca', 'not-a-ca-leaf', false],
  ])('with the CAs "%s", accepts the chain "%s": %s', async (cas, chain, expected) => {
    expect(await isAccepted(await listen(create(cas)), chain)).toBe(expected);
  });

  test('stops trusting an intermediate when it expires', async () => {
    const port = await listen(create('issuing sibling'));
    vi.useFakeTimers({ toFake: ['Date'], now: Date.parse('2150-01-01') });
    onTestFinished(() => void vi.useRealTimers());
    expect(await isAccepted(port, 'issuing-leaf')).toBe(false);
    expect(await isAccepted(port, 'sibling-leaf')).toBe(true);
  });
});

test('a reload replaces the intermediate', async () => {
  const server = LISTENERS.native('issuing');
  const port = await listen(server);
  server.reloadTls(buildTls('sibling'));
  expect(await isAccepted(port, 'issuing-leaf')).toBe(false);
  expect(await isAccepted(port, 'sibling-leaf')).toBe(true);
});
