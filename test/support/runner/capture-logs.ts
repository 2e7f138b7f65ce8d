/** Setup file. Buffers the log lines of services that run inside the test process, and prints them only if the test fails. */
import { Writable } from 'node:stream';
import { beforeEach } from 'vitest';

/** The most recent lines are enough to explain a failure. */
const LINES_MAX = 200;

// Test files share a process, so `process.stderr.write` may be the replacement from the previous file.
const write = Writable.prototype.write.bind(process.stderr) as (...args: unknown[]) => boolean;
const lines: string[] = [];

process.stderr.write = (chunk: unknown, ...rest: unknown[]): boolean => {
  if (typeof chunk !== 'string' || !chunk.startsWith('time="')) return write(chunk, ...rest);
  if (lines.push(chunk) > LINES_MAX) lines.shift();
  return true;
};

beforeEach(({ onTestFailed }) => {
  lines.length = 0;
  onTestFailed(({ task }) => {
    if (lines.length > 0) write(`service log of '${task.name}':\n${lines.splice(0).join('')}`);
  });
});
