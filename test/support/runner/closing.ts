import { onTestFinished } from 'vitest';

/** Returns `resource`, and closes it when the current test finishes. */
export function closeAfterTest<T extends { close(): unknown }>(resource: T): T {
  onTestFinished(async () => {
    await resource.close();
  });
  return resource;
}

/** Like `closeAfterTest`, for a resource that `using` would dispose. */
export function disposeAfterTest<T extends AsyncDisposable | Disposable>(resource: T): T {
  const stack = new AsyncDisposableStack();
  onTestFinished(() => stack.disposeAsync());
  return stack.use(resource);
}
