/**
 * Node destroys a socket as soon as a write fails, which discards any unread input. If this process stalls and Envoy
 * closes the connection meanwhile, that input can contain requests to count and calls that release concurrency slots.
 * Envoy never resends them. This module keeps the socket open, so that the kernel still delivers the input.
 */
// oxlint-disable no-underscore-dangle -- `_write` and `_writev` are Node's documented stream hooks.
import type { Socket } from 'node:net';

type WriteCallback = (error?: NodeJS.ErrnoException | null) => void;

/**
 * If a write fails because the peer has closed the connection, drops the unwritten data, calls `onPeerClosed` and keeps
 * the socket readable. Other write errors still destroy the socket.
 */
export function keepReadingAfterPeerClosed(socket: Socket, onPeerClosed: () => void): void {
  const write = socket._write.bind(socket);
  const writev = socket._writev?.bind(socket);
  // A stream has at most one write in progress, so all writes can share one callback.
  let pendingCallback: WriteCallback;
  const onWritten: WriteCallback = (error) => {
    const isPeerClosed = error?.code === 'EPIPE' || error?.code === 'ECONNRESET';
    if (isPeerClosed) onPeerClosed();
    pendingCallback(isPeerClosed ? null : error);
  };
  socket._write = (chunk, encoding, callback) => {
    pendingCallback = callback;
    write(chunk, encoding, onWritten);
  };
  if (writev === undefined) return;
  socket._writev = (chunks, callback) => {
    pendingCallback = callback;
    writev(chunks, onWritten);
  };
}
