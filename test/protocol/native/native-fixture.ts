/** Starts native servers on a free loopback port. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { credentials } from '@grpc/grpc-js';
import { onTestFinished } from 'vitest';
import type { NativeServerOptions } from '../../../src/protocol/native/native-options.ts';
import { NativeServer } from '../../../src/protocol/native/native-server.ts';
import type { RpcMethods, RpcServerOptions } from '../../../src/protocol/rpc-server.ts';
import { TlsContext } from '../../../src/protocol/tls/tls-context.ts';
import { PREFACE, settings } from '../../support/clients/http2-frames.ts';
import { RawClient } from '../grpc-js/raw-client.ts';
import { createListenerOptions } from '../listener-options.ts';
import { readPem } from '../tls/pems.ts';

export type NativeOverrides = Partial<
  Omit<NativeServerOptions, 'tls'> & Pick<RpcServerOptions, 'tls'>
>;

export interface StartedNative {
  readonly server: NativeServer;
  readonly port: number;
  readonly logged: { readonly message: string; readonly error: unknown }[];
}

export function createNativeOptions(
  methods: Partial<RpcMethods>,
  options: NativeOverrides = {},
): NativeServerOptions {
  const { tls, ...rest } = { ...createListenerOptions(methods), ...options };
  return { ...rest, tls: tls && new TlsContext(tls) };
}

export async function startNative(
  methods: Partial<RpcMethods>,
  options: NativeOverrides = {},
): Promise<StartedNative> {
  const logged: StartedNative['logged'] = [];
  const server = new NativeServer(
    createNativeOptions(methods, {
      log: (message, error) => logged.push({ message, error }),
      ...options,
    }),
  );
  return { server, port: await server.listen(), logged };
}

/** Opens a socket and sends the HTTP/2 preface. */
export async function openRaw(port: number): Promise<Socket> {
  const socket = connect(port, '127.0.0.1');
  socket.on('error', () => {});
  await once(socket, 'connect');
  socket.write(Buffer.concat([PREFACE, settings()]));
  return socket;
}

export const TLS = {
  cert: readPem('server'),
  key: readPem('server.key'),
  clientCa: null,
  clientSan: '',
};

/** Creates a client that presents the named certificate, if any, and closes it after the test. */
export function createTlsClient(port: number, name: string | null = null): RawClient {
  const identity = name === null ? [] : [readPem(`${name}.key`), readPem(name)];
  const client = new RawClient(
    `localhost:${port}`,
    credentials.createSsl(readPem('ca'), ...identity),
  );
  onTestFinished(() => client.close());
  return client;
}
