import { onTestFinished } from 'vitest';

/** Returns `resource`, and closes it when the current test finishes. */
export function closeAfterTest<T extends { close(): unknown }>(resource: T): T {
  onTestFinished(async () => {
    await resource.close();
  });
  return resource;
}
