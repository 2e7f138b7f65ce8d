/** The TCP and UDP transports to a statsd server. */
import { createSocket } from 'node:dgram';
import type { LookupAddress } from 'node:dns';
import { lookup } from 'node:dns/promises';
import { connect, isIP } from 'node:net';

export interface StatsdAddress {
  readonly protocol: 'tcp' | 'udp';
  readonly host: string;
  readonly port: number;
}

type ResolveHost = (
  host: string,
  options: { family: number; order?: 'ipv4first' },
) => Promise<LookupAddress>;

export interface StatsdTransport {
  /** Bytes written but not yet sent. */
  readonly bufferedBytes: number;
  /** Lines must not end in a newline. */
  write(lines: readonly string[]): void;
  /** Resolves when the buffered lines have been sent. Never rejects. */
  end(): Promise<void>;
}

const CONNECT_TIMEOUT_MS = 1500;
/** UDP gives no sign that a server has moved, so its name is resolved periodically. */
const DNS_REFRESH_MS = 30_000;
/** Fits a typical MTU without fragmentation. */
const PACKET_BYTES_MAX = 1432;

/** Rejects if the server is unreachable. Calls `onLost` once if the connection closes. */
export function openTransport(
  address: StatsdAddress,
  onLost: () => void,
  resolveHost: ResolveHost = lookup,
): Promise<StatsdTransport> {
  return address.protocol === 'tcp' ? openTcp(address, onLost) : openUdp(address, resolveHost);
}

function openTcp({ host, port }: StatsdAddress, onLost: () => void): Promise<StatsdTransport> {
  return new Promise((resolve, reject) => {
    const socket = connect({ host, port });
    const startTimeout = () =>
      socket.setTimeout(CONNECT_TIMEOUT_MS, () =>
        socket.destroy(new Error('connection timed out')),
      );
    // A slow lookup would otherwise use up the timeout of every attempt. The resolver has a timeout of its own.
    if (isIP(host) === 0) socket.once('lookup', startTimeout);
    else startTimeout();
    socket.on('error', reject);
    socket.once('connect', () => {
      socket.setTimeout(0);
      socket.resume();
      socket.once('close', onLost);
      resolve({
        get bufferedBytes() {
          return socket.writableLength;
        },
        write: (lines) => void socket.write(`${lines.join('\n')}\n`),
        end: () => new Promise((ended) => void socket.end(ended)),
      });
    });
  });
}

async function openUdp(
  { host, port }: StatsdAddress,
  resolveHost: ResolveHost,
): Promise<StatsdTransport> {
  // UDP cannot tell on which of a name's addresses the server listens. Go picks IPv4.
  const first = await resolveHost(host, { family: 0, order: 'ipv4first' });
  const { family } = first;
  let { address } = first;
  const socket = createSocket(family === 6 ? 'udp6' : 'udp4');
  socket.unref();
  socket.on('error', () => {});
  const refreshAddress = async (): Promise<void> => {
    ({ address } = await resolveHost(host, { family }).catch(() => ({ address })));
  };
  const refreshTimer = setInterval(() => void refreshAddress(), DNS_REFRESH_MS).unref();
  const pendingSends = new Set<Promise<void>>();
  const send = (packet: string): void => {
    const sent = new Promise<void>((resolve) => {
      socket.send(packet, port, address, () => resolve());
    });
    pendingSends.add(sent);
    void sent.then(() => pendingSends.delete(sent));
  };
  return {
    bufferedBytes: 0,
    write: (lines) => {
      for (const packet of packLines(lines)) send(packet);
    },
    end: async () => {
      clearInterval(refreshTimer);
      await Promise.all(pendingSends);
      socket.close();
    },
  };
}

/** Packs lines into packets of up to PACKET_BYTES_MAX. A longer line gets its own packet. */
export function* packLines(lines: readonly string[]): Iterable<string> {
  let packet: string[] = [];
  let bytes = 0;
  for (const line of lines) {
    // The last line of a packet has no newline.
    const lineBytes = Buffer.byteLength(line) + 1;
    if (bytes + lineBytes - 1 > PACKET_BYTES_MAX && packet.length > 0) {
      yield packet.join('\n');
      packet = [];
      bytes = 0;
    }
    packet.push(line);
    bytes += lineBytes;
  }
  if (packet.length > 0) yield packet.join('\n');
}
