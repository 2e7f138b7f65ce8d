import { onTestFinished, vi } from 'vitest';

/** Makes `process.versions` report another version of Node until the test ends. */
export function stubNodeVersion(node: string): void {
  const versions = { ...process.versions, node };
  const spy = vi.spyOn(process, 'versions', 'get').mockReturnValue(versions);
  onTestFinished(() => spy.mockRestore());
}
