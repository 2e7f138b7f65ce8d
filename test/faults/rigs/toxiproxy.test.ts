/** Tests the Toxiproxy rig: each fault takes effect, and `clear` removes it. */
import { once } from 'node:events';
import { connect, createServer, type Server, type Socket } from 'node:net';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { describeWithToxiproxy } from '../../support/programs.ts';
import {
  startToxiproxy,
  type ToxicProxy,
  type Toxiproxy,
} from '../../support/servers/toxiproxy.ts';
import { expectFasterThan } from '../../support/timing.ts';

/** Far longer than a loopback round trip on a busy machine. */
const DELAY_MS = 300;

describeWithToxiproxy('toxiproxy', () => {
  let toxiproxy: Toxiproxy;
  let link: ToxicProxy;
  let server: Server;
  const accepted = new Set<Socket>();

  beforeAll(async () => {
    server = createServer((socket) => {
      accepted.add(socket);
      socket.on('error', () => {});
      socket.pipe(socket);
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    toxiproxy = await startToxiproxy();
  });
  beforeEach(async () => {
    link = await toxiproxy.proxy(upstream());
  });
  afterAll(async () => {
    await toxiproxy[Symbol.asyncDispose]();
    for (const socket of accepted) socket.destroy();
    server.close();
  });

  function upstream(): number {
    return (server.address() as { port: number }).port;
  }

  /** Opens a connection and completes one exchange. */
  async function openConnection(to: ToxicProxy = link): Promise<Socket> {
    const socket = connect(to.port, '127.0.0.1').on('error', () => {});
    await exchange(socket, 'hello');
    return socket;
  }

  test('delays replies until cleared', async () => {
    const socket = await openConnection();
    await link.addLatency(DELAY_MS, 10);
    expect(await exchange(socket, 'slow')).toBeGreaterThan(DELAY_MS - 20);
    await link.clear();
    expectFasterThan(await exchange(socket, 'fast'), DELAY_MS - 20);
    socket.destroy();
  });

  test('resets an open connection with ECONNRESET', async () => {
    const abrupt = await toxiproxy.proxy(upstream(), { endsByReset: true });
    const socket = await openConnection(abrupt);
    const failed = once(socket, 'error');
    await abrupt.resetPeer(0);
    socket.write('anything');
    expect((await failed)[0]).toMatchObject({ code: 'ECONNRESET' });
    await abrupt.clear();
    (await openConnection(abrupt)).destroy();
  });

  test('closes open connections and resets new ones without endsByReset', async () => {
    const open = await openConnection();
    await link.resetPeer(0);
    const failed = once(open, 'error').then(() => 'reset');
    open.resume().write('anything');
    expect(await Promise.race([failed, once(open, 'close').then(() => 'closed')])).toBe('closed');
    const later = connect(link.port, '127.0.0.1');
    later.write('anything');
    expect((await once(later, 'error'))[0]).toMatchObject({ code: 'ECONNRESET' });
  });

  test('cuts a reply at the byte limit', async () => {
    const socket = await openConnection();
    await link.limitBytesThenCut(3);
    const text = collectText(socket);
    socket.write('abcdef');
    await once(socket, 'close');
    expect(text()).toBe('abc');
  });

  test('drops data and keeps the connection open until cleared', async () => {
    const socket = await openConnection();
    await link.timeout();
    const text = collectText(socket);
    socket.write('lost');
    await new Promise((resolve) => setTimeout(resolve, DELAY_MS));
    expect([text(), socket.readyState]).toEqual(['', 'open']);
    const closed = once(socket, 'close');
    await link.clear();
    await closed;
    (await openConnection()).destroy();
  });

  test('limits bandwidth', async () => {
    const socket = await openConnection();
    await link.bandwidth(100);
    expect(await exchange(socket, 'x'.repeat(60_000))).toBeGreaterThan(DELAY_MS);
    socket.destroy();
  });

  test('delays a close', async () => {
    const socket = await openConnection();
    await link.slowClose(DELAY_MS);
    const sinceMs = performance.now();
    for (const serverSocket of accepted) serverSocket.end();
    await once(socket.resume(), 'close');
    expect(performance.now() - sinceMs).toBeGreaterThan(DELAY_MS - 20);
  });

  test('throws when Toxiproxy rejects a command', async () => {
    await expect(link.addLatency(0.5)).rejects.toThrow('toxiproxy request failed');
  });
});

/** Returns the round-trip time of `text` in milliseconds. */
async function exchange(socket: Socket, text: string): Promise<number> {
  const sinceMs = performance.now();
  const back = collectText(socket);
  socket.write(text);
  while (back().length < text.length) await once(socket, 'data');
  return performance.now() - sinceMs;
}

function collectText(socket: Socket): () => string {
  let text = '';
  socket.on('data', (chunk: Buffer) => {
    text += chunk.toString('latin1');
  });
  return () => text;
}
