/**
 * Returns V8's internalized copy of the string. A Map compares such keys by address instead of by content, and the copy
 * does not retain a longer parent string. Interning is expensive, so use it only for names that every request looks up.
 */
export function intern(text: string): string {
  return Object.keys({ __proto__: null, [text]: 0 })[0] as string;
}
