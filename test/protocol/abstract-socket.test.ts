import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { connect } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { GrpcJsServer } from '../../src/protocol/grpc-js/grpc-js-server.ts';
import { NativeServer } from '../../src/protocol/native/native-server.ts';
import { createListenerOptions } from './listener-options.ts';

test.each([NativeServer, GrpcJsServer])(
  'GRPC_UDS=@name is an abstract socket on Linux: %o',
  async (Server) => {
    const name = `weir-${randomUUID()}`;
    const listen = { socketPath: `@${name}` };
    const server = new Server({ ...createListenerOptions({}, { listen }), tls: null });
    onTestFinished(() => server.drain(0));
    await server.listen();
    const isLinux = process.platform === 'linux';
    expect(existsSync(listen.socketPath)).toBe(!isLinux);
    const socket = connect(isLinux ? `\0${name}` : listen.socketPath);
    await once(socket, 'connect');
    socket.destroy();
  },
);
