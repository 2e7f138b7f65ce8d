/**
 * Measures the server's objects and buffers per connection (about 8 KiB) and per call (about 0.4 KiB). The clients
 * run in another process. docs/internals/process.md also covers kernel memory.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { Child, until } from '../../support/child.ts';
import { call, callFields, PREFACE, settings } from '../../support/clients/http2-frames.ts';
import { PATH, unary } from '../listener-fixture.ts';
import { measureMemoryBytes } from '../memory.ts';
import { startNative } from './native-fixture.ts';

const CONNECTIONS = 1000;
const CONNECTION_BYTES_MAX = 12 * 1024;
const CALLING_CONNECTIONS = 10;
const CALLS_PER_CONNECTION = 1000;
const CALL_BYTES_MAX = 1024;
/** Allows for caches and compiled code that remain after the connections close. */
const RETAINED_BYTES_MAX = 2 * 1024 * 1024;
const WAIT_MS_MAX = 120_000;

/** A script that opens connections, sends the same bytes on each and keeps reading. */
const PEERS = `
const { connect } = require('node:net');
const [port, count, path] = process.argv.slice(1);
const says = require('node:fs').readFileSync(path);
for (let i = 0; i < Number(count); i++) {
  const socket = connect(Number(port), '127.0.0.1', () => socket.write(says));
  socket.resume();
}`;

function openPeers(port: number, count: number, payload: Uint8Array): Child {
  const dir = mkdtempSync(join(tmpdir(), 'weir-peers-'));
  const path = join(dir, 'says');
  writeFileSync(path, payload);
  const args = [String(port), String(count), path];
  const child = new Child({ command: [process.execPath, '-e', PEERS, ...args], env: process.env });
  onTestFinished(async () => {
    await child.stop('SIGKILL');
    rmSync(dir, { recursive: true });
  });
  return child;
}

it('uses a few KiB per idle connection and under 1 KiB per open call, and frees it all', async () => {
  const { server, port } = await startNative(unary(() => {}));
  onTestFinished(() => server.drain(0));
  const { http2, grpc } = server.counters;
  const baselineBytes = await measureMemoryBytes();

  const preface = Buffer.concat([PREFACE, settings()]);
  const idle = openPeers(port, CONNECTIONS, preface);
  const getBytesReceived = () => http2.bytesReceived;
  await until(getBytesReceived, (bytes) => bytes >= CONNECTIONS * preface.length, WAIT_MS_MAX);
  const connectionBytes = ((await measureMemoryBytes()) - baselineBytes) / CONNECTIONS;

  const calls = Array.from({ length: CALLS_PER_CONNECTION }, (_, i) =>
    call(2 * i + 1, 'x'.repeat(50), callFields(PATH)),
  );
  const callers = openPeers(port, CALLING_CONNECTIONS, Buffer.concat([preface, ...calls]));
  const totalCalls = CALLING_CONNECTIONS * CALLS_PER_CONNECTION;
  await until(
    () => grpc.callsStarted,
    (started) => started === totalCalls,
    WAIT_MS_MAX,
  );
  const withCalls = (await measureMemoryBytes()) - baselineBytes - CONNECTIONS * connectionBytes;
  const callBytes = withCalls / totalCalls;

  await Promise.all([idle.stop('SIGKILL'), callers.stop('SIGKILL')]);
  await until(
    () => server.connectionCount,
    (count) => count === 0,
    WAIT_MS_MAX,
  );
  const retainedBytes = (await measureMemoryBytes()) - baselineBytes;
  const measured = `${connectionBytes} bytes per connection, ${callBytes} per call, ${retainedBytes} left`;
  expect(connectionBytes, measured).toBeLessThan(CONNECTION_BYTES_MAX);
  expect(callBytes, measured).toBeLessThan(CALL_BYTES_MAX);
  expect(retainedBytes, measured).toBeLessThan(RETAINED_BYTES_MAX);
});
