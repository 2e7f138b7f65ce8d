import { expect, test } from 'vitest';
import { formatInstant } from '../../../src/core/rules/civil-month.ts';
import { createDice } from '../../support/dice.ts';
import { deriveSeed } from '../../support/seeded.ts';

test('formatInstant agrees with Date', () => {
  const upTo = createDice(deriveSeed(7));
  const times = [0, Date.UTC(2024, 1, 29, 23, 59, 59), Date.UTC(2100, 1, 28)];
  for (let i = 0; i < 2000; i += 1) times.push(upTo(4_000_000) * 1_000_003);
  for (const instant of times) {
    expect(formatInstant(instant)).toBe(new Date(instant).toISOString().replace(/\.\d+/, ''));
  }
});
