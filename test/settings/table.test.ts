import { readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { renderSettingsPage } from '../../scripts/docs/settings-page.ts';
import { parseValue } from '../../src/settings/parse-value.ts';
import { parseDefault } from '../../src/settings/read-settings.ts';
import { SETTINGS_TABLE } from '../../src/settings/table.ts';
import { OTHER_DEFAULTS, REFERENCE_VARIABLES } from './reference-variables.ts';

const byName = new Map(SETTINGS_TABLE.map((row) => [row.name, row]));

describe('settings table', () => {
  it('has exactly one row for every envoyproxy/ratelimit variable', () => {
    expect(Object.keys(REFERENCE_VARIABLES).filter((name) => !byName.has(name))).toEqual([]);
    expect(byName.size).toBe(SETTINGS_TABLE.length);
  });

  it('marks exactly the envoyproxy/ratelimit variables with origin reference', () => {
    const claimed = SETTINGS_TABLE.filter((row) => row.origin === 'reference');
    expect(claimed.map((row) => row.name).sort()).toEqual(Object.keys(REFERENCE_VARIABLES).sort());
  });

  it('keeps the envoyproxy/ratelimit defaults, apart from the listed exceptions', () => {
    const others = Object.entries(REFERENCE_VARIABLES)
      .filter(([name, defaultText]) => byName.get(name)?.default !== defaultText)
      .map(([name]) => name);
    expect(others.sort()).toEqual(Object.keys(OTHER_DEFAULTS).sort());
  });

  it.each(SETTINGS_TABLE)('$name is completely described', (row) => {
    expect(row.name).toMatch(/^[A-Z][A-Z0-9_]*$/);
    expect(row.noEffectReason ?? row.doc).toMatch(/^.{8,}\w$|^[\w`].{8,}\.$/s);
    expect(row.type === 'enum').toBe(row.values !== undefined);
    const isNumber = ['int', 'float', 'duration'].includes(row.type);
    expect([row.min, row.max].every((bound) => (bound !== undefined) === isNumber)).toBe(true);
    if (row.type === 'int') expect(row.unit).toBeTruthy();
    if (/^REDIS.*_(?:AUTH|URL)$/.test(row.name) && row.type === 'string') {
      expect(row.secret).toBe(true);
    }
    expect(parseDefault(row)).toBeDefined();
  });

  it.each(SETTINGS_TABLE.filter((row) => row.min !== undefined && row.type !== 'duration'))(
    '$name accepts its minimum and maximum, and rejects values beyond them',
    (row) => {
      const { min = 0, max = 0 } = row;
      expect(parseValue(row, String(min))).toEqual({ value: min });
      expect(parseValue(row, String(max))).toEqual({ value: max });
      expect(parseValue(row, String(min - 1))).toHaveProperty('expected');
      expect(parseValue(row, String(max + 1))).toHaveProperty('expected');
    },
  );

  it('matches docs/reference/settings.md (run npm run generate)', () => {
    const page = readFileSync(new URL('../../docs/reference/settings.md', import.meta.url), 'utf8');
    expect(page).toBe(renderSettingsPage());
    for (const row of SETTINGS_TABLE) expect(page).toContain(`\`${row.name}\``);
  });

  it('throws if a default is invalid for its type', () => {
    const row = byName.get('PORT');
    expect(() => parseDefault({ ...(row as NonNullable<typeof row>), default: 'x' })).toThrow(
      'PORT',
    );
  });
});
