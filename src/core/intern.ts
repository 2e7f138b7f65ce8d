/**
 * Returns the one shared copy that V8 keeps of a property name. A Map compares such copies by address, which is fast.
 * The copy also does not keep a longer string alive, as a substring can. Interning is expensive, so use it only for
 * names that every request looks up.
 */
export function intern(text: string): string {
  return Object.keys({ __proto__: null, [text]: 0 })[0] as string;
}
