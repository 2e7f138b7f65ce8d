/** Runs the demo upstream of the Envoy examples. */
import { fileURLToPath } from 'node:url';
import { onTestFinished } from 'vitest';
import { Child } from '../child.ts';
import { freePort } from '../free-ports.ts';

const APPLICATION = fileURLToPath(new URL('../../../envoy/application.mjs', import.meta.url));

/** The application stops with `resources`, or else when the test finishes. */
export async function startApplication(
  resources?: AsyncDisposableStack,
): Promise<{ port: number }> {
  const port = await freePort();
  const child = new Child({
    command: [process.execPath, APPLICATION],
    env: { PORT: String(port) },
  });
  const stop = async (): Promise<void> => {
    await child.stop('SIGKILL');
  };
  if (resources === undefined) onTestFinished(stop);
  else resources.defer(stop);
  await child.ready(async () => (await fetch(`http://127.0.0.1:${port}`)).ok);
  return { port };
}
