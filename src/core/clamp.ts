/** Returns the number between `min` and `max` that is nearest to `value`. `max` wins if it is below `min`. */
export function clamp(value: number, min: number, max: number): number {
  return Math.min(max, Math.max(min, value));
}
