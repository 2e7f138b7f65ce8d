/** Formats counts with thousands separators, for the CLI and the console. */

/** Formats as `1,521`. */
export function formatInteger(value: number): string {
  return value.toLocaleString('en-US');
}

/** Formats as `1,521 customers`. */
export function formatCount(count: number, noun: string): string {
  return `${formatInteger(count)} ${noun}${count === 1 ? '' : 's'}`;
}
