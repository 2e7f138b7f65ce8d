import { type TestOptions, test } from 'vitest';

interface Rounds extends Pick<TestOptions, 'timeout'> {
  /** The size of the round that `npm test` runs. */
  readonly short: number;
  /** The size of the round that is tagged slow. */
  readonly long: number;
}

/** Defines a short and a long round of a seeded test. `run` gets the round's size, such as a number of generated cases. */
export function testRounds(
  name: string,
  { short, long, ...options }: Rounds,
  run: (size: number) => Promise<void> | void,
): void {
  test(`${name} (short round)`, () => run(short));
  test(`${name} (long round)`, { ...options, tags: 'slow' }, () => run(long));
}
