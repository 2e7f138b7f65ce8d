/**
 * Node destroys a socket as soon as a write fails. That discards any unread input that the peer sent before it closed
 * the connection. After this process stalls, such input can contain requests that must be counted, and calls that
 * release concurrency slots. Envoy never resends those calls. If the socket stays open, the kernel still delivers the
 * input, followed by the end of the stream.
 */
// oxlint-disable no-underscore-dangle -- `_write` and `_writev` are Node's documented stream hooks.
import type { Socket } from 'node:net';

type WriteCallback = (error?: NodeJS.ErrnoException | null) => void;

/**
 * Keeps the socket readable when a write fails because the peer has closed the connection. Calls `onPeerClosed` and
 * drops the data instead. Other write errors still destroy the socket.
 */
export function keepReadingAfterPeerClosed(socket: Socket, onPeerClosed: () => void): void {
  const write = socket._write.bind(socket);
  const writev = socket._writev?.bind(socket);
  // A stream has at most one write in progress, so all writes can share one callback.
  let pending: WriteCallback;
  const onWritten: WriteCallback = (error) => {
    const isPeerClosed = error?.code === 'EPIPE' || error?.code === 'ECONNRESET';
    if (isPeerClosed) onPeerClosed();
    pending(isPeerClosed ? null : error);
  };
  socket._write = (chunk, encoding, callback) => {
    pending = callback;
    write(chunk, encoding, onWritten);
  };
  if (writev === undefined) return;
  socket._writev = (chunks, callback) => {
    pending = callback;
    writev(chunks, onWritten);
  };
}
