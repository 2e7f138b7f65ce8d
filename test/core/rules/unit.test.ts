import { describe, expect, it } from 'vitest';
import { isUnit, parseUnit, Unit } from '../../../src/core/rules/unit.ts';

describe('parseUnit', () => {
  it.each([
    ['second', Unit.SECOND],
    ['MINUTE', Unit.MINUTE],
    ['dAY', Unit.DAY],
    ['week', Unit.WEEK],
    ['unknown', Unit.UNKNOWN],
    ['', Unit.UNKNOWN],
    ['fortnight', Unit.UNKNOWN],
  ])('%s', (name, unit) => {
    expect(parseUnit(name)).toBe(unit);
  });
});

describe('isUnit', () => {
  it.each([
    [0, false],
    [1, true],
    [7, true],
    [8, false],
    [-1, false],
  ])('%i: %s', (value, expected) => {
    expect(isUnit(value)).toBe(expected);
  });
});
