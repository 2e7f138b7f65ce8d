/** Text from a limits file cannot control the terminal or forge a line. */
import { expect, test } from 'vitest';
import { formatRuleLines } from '../../../src/admin/inspect/rule-lines.ts';
import { startRegistry } from '../../config/start-registry.ts';
import { createLimitsDirectory } from '../../config/support.ts';
import { weir } from '../run-weir.ts';

/** YAML escapes that clear the screen, forge a line and reverse the text direction. */
const HOSTILE = String.raw`\e[2J\n0 errors\u009b31m\u202e`;
const ESCAPED = String.raw`\u001b[2J\n0 errors\u009b31m\u202e`;
const CONTROL_CHARACTER = /[\p{Cc}\u202e]/u;

const limits = (rest: string): string =>
  `domain: "x${HOSTILE}"\ndescriptors:\n  - key: "k${HOSTILE}"\n    rate_limit: {unit: hour, requests_per_unit: 1${rest}}\n`;

test('weir check', () => {
  const { printed } = weir(['check', 'DIR'], { a: limits(`, "${HOSTILE}": 1`), 'b\u001b[2J': 'x' });
  expect(printed.join(' ')).toContain(ESCAPED);
  for (const line of printed) expect(line).not.toMatch(CONTROL_CHARACTER);
});

test('weir explain', () => {
  const name = 'x\u001b[2J\n0 errors\u009b31m\u202e';
  const args = ['explain', '--config', 'DIR', name, `k${name.slice(1)}=v`];
  const { code, printed } = weir(args, { a: limits('') });
  expect(code).toBe(0);
  expect(printed).toContain(`rule: k${ESCAPED}`);
  for (const line of printed) expect(line).not.toMatch(CONTROL_CHARACTER);
  for (const line of weir(['explain', '--config', 'DIR', `${name}y`, 'k=v']).errors) {
    expect(line).not.toMatch(CONTROL_CHARACTER);
  }
});

test('/rlconfig', async () => {
  const { registry } = await startRegistry(createLimitsDirectory({ a: limits('') }));
  expect([...formatRuleLines(registry.current)]).toEqual([
    `x${ESCAPED}.k${ESCAPED}: unit=HOUR requests_per_unit=1, shadow_mode: false, quota_mode: false`,
  ]);
});
