/**
 * When V8 shrinks an idle heap, it forgets the layout of each class that has no instance, and discards all compiled
 * code that uses that layout. The next surge would then meet uncompiled code. One instance of each short-lived class on
 * the request path therefore stays in memory, with everything that it refers to.
 */

/** Holds the latest instance of each class, because a layout can still change when a field gets a new kind of value. */
const instances = new Map<unknown, object>();
let isKeeping = false;

/** Does nothing outside `withKeptLayouts`, so that the objects of real requests die young. */
export function keepLayout(instance: object): void {
  if (isKeeping) instances.set(instance.constructor, instance);
}

export async function withKeptLayouts<T>(work: () => Promise<T>): Promise<T> {
  isKeeping = true;
  try {
    return await work();
  } finally {
    isKeeping = false;
  }
}
