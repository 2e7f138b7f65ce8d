import { once } from 'node:events';
import { createServer } from 'node:net';
import { TestRunner } from 'vitest';

/** Skips the current test if the machine lacks this loopback address. In CI, the test fails instead. */
export async function requireLoopback(address: string): Promise<void> {
  const test = TestRunner.getCurrentTest();
  const server = createServer();
  try {
    await once(server.listen(0, address), 'listening');
  } catch (error) {
    const isMissing = (error as NodeJS.ErrnoException).code === 'EADDRNOTAVAIL';
    if (!isMissing || test === undefined || process.env['CI'] === 'true') throw error;
    test.context.skip(
      `the loopback address ${address} is missing. On macOS, run \`sudo ifconfig lo0 alias ${address}\`.`,
    );
  } finally {
    server.close();
  }
}
