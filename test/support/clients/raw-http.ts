/** Sends exact bytes to an HTTP port on loopback, including requests that no HTTP client would send. */
import { connect } from 'node:net';

export interface RawOptions {
  /** The client's source address, in 127.0.0.0/8. */
  readonly localAddress?: string;
  /** What the client does after sending: wait for the server to close, half-close, or reset the connection. */
  readonly ending?: 'wait' | 'half-close' | 'reset';
}

/** Resolves with everything that the server sent before the connection closed, as Latin-1 text. */
export function sendRaw(
  port: number,
  bytes: string | Uint8Array,
  { localAddress = '127.0.0.1', ending = 'wait' }: RawOptions = {},
): Promise<string> {
  return new Promise((resolve, reject) => {
    let received = '';
    const socket = connect({ port, host: '127.0.0.1', localAddress }, () => {
      socket.write(bytes, () => {
        if (ending === 'half-close') socket.end();
        else if (ending === 'reset' && !socket.destroyed) socket.resetAndDestroy();
      });
    });
    socket.on('data', (chunk: Buffer) => {
      received += chunk.toString('latin1');
    });
    socket.on('error', (error: NodeJS.ErrnoException) => {
      if (error.code === 'ECONNREFUSED') reject(error);
    });
    socket.on('close', () => resolve(received));
  });
}

/** Formats a request line and headers. By default the server closes the connection after its response. */
export function formatHead(
  line: string,
  headers: Readonly<Record<string, string | number>>,
): string {
  const all = Object.entries({ host: 'localhost', connection: 'close', ...headers });
  return `${line} HTTP/1.1\r\n${all.map(([name, value]) => `${name}: ${value}\r\n`).join('')}\r\n`;
}

/** Applies the chunked transfer encoding. */
export function encodeChunks(body: Buffer, chunkBytes: number): Buffer {
  const text = body.toString('latin1');
  let encoded = '';
  for (let offset = 0; offset < text.length; offset += chunkBytes) {
    const chunk = text.slice(offset, offset + chunkBytes);
    encoded += `${chunk.length.toString(16)}\r\n${chunk}\r\n`;
  }
  return Buffer.from(`${encoded}0\r\n\r\n`, 'latin1');
}

/** Returns the status of the first response, or 0 if there is none. */
export function parseStatus(response: string): number {
  return Number(/^HTTP\/1\.1 (\d{3}) /.exec(response)?.[1] ?? 0);
}
