/** A fake server that completes the Redis handshake and responds to every script call with fixed bytes. */
import { once } from 'node:events';
import { type AddressInfo, createServer, type Socket } from 'node:net';

export interface FakeRedis extends AsyncDisposable {
  readonly port: number;
  /** The number of open connections. */
  readonly connections: number;
  /** Sends unsolicited bytes to every client. */
  write(bytes: string): void;
}

/** Returns the length of the first command, or -1 if it is incomplete. */
function findCommandEnd(text: string): number {
  const head = /^\*(\d+)\r\n/.exec(text);
  if (head === null) return -1;
  let offset = head[0].length;
  for (let remaining = Number(head[1]); remaining > 0; remaining -= 1) {
    const bulk = /^\$(\d+)\r\n/.exec(text.slice(offset, offset + 20));
    if (bulk === null) return -1;
    offset += bulk[0].length + Number(bulk[1]) + 2;
  }
  return offset <= text.length ? offset : -1;
}

/** Returns the reply to a command, or undefined for the default reply. */
export type Responder = (args: readonly string[]) => string | undefined;

/** Encodes integers as a MessagePack array, like charge.lua. Each is a fixint or 8 bytes long. */
export function packIntegers(integers: readonly number[]): Buffer {
  const parts = integers.map((value) => {
    if (value >= -32 && value < 128) return Uint8Array.of(value);
    const bytes = new DataView(new ArrayBuffer(9));
    bytes.setUint8(0, value < 0 ? 0xd3 : 0xcf);
    bytes.setBigInt64(1, BigInt(value));
    return new Uint8Array(bytes.buffer);
  });
  return Buffer.concat([Uint8Array.of(0xdc, integers.length >> 8, integers.length), ...parts]);
}

/** Encodes a charge.lua reply as RESP. */
export function encodeScriptReply(list: Buffer, ...texts: readonly string[]): string {
  return encodeRespArray([list.toString('latin1'), ...texts]);
}

export function encodeRespArray(args: readonly string[]): string {
  return `*${args.length}\r\n${args.map((arg) => `$${arg.length}\r\n${arg}\r\n`).join('')}`;
}

function respond(command: string, reply: string, responder: Responder): string {
  const args = command.split('\r\n').filter((_word, index) => index % 2 === 0 && index > 0);
  const response = responder(args.map((arg) => arg.toLowerCase()));
  if (response !== undefined) return response;
  const name = args[0]?.toLowerCase();
  // This is the connection's probe for scripting support.
  if (args[1] === 'return 1') return ':1\r\n';
  if (name === 'evalsha' || name === 'eval') return reply;
  return '+OK\r\n';
}

export async function startFakeRedis(
  reply: string,
  responder: Responder = () => undefined,
): Promise<FakeRedis> {
  const sockets = new Set<Socket>();
  const server = createServer((socket) => {
    sockets.add(socket);
    socket.once('close', () => sockets.delete(socket));
    socket.setEncoding('latin1').on('error', () => {});
    let buffered = '';
    socket.on('data', (bytes: string) => {
      buffered += bytes;
      for (let end = findCommandEnd(buffered); end > 0; end = findCommandEnd(buffered)) {
        const response = respond(buffered.slice(0, end), reply, responder);
        buffered = buffered.slice(end);
        socket.write(response, 'latin1');
      }
    });
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  return {
    get connections() {
      return sockets.size;
    },
    port: (server.address() as AddressInfo).port,
    write: (bytes) => {
      for (const socket of sockets) socket.write(bytes, 'latin1');
    },
    [Symbol.asyncDispose]: async () => {
      for (const socket of sockets) socket.destroy();
      server.close();
      await once(server, 'close');
    },
  };
}
