import { expect, test } from 'vitest';
import { weir } from '../../cli/run-weir.ts';

const file = (...rules: string[]): string => `domain: shop\ndescriptors:\n${rules.join('')}`;
const named = (name: string): string =>
  `- { key: ${name}, rate_limit: { name: ${name}, unit: minute, requests_per_unit: 100 } }\n`;
const replacing = (name: string): string =>
  `- { key: role, rate_limit: { name: admins, unlimited: true, replaces: [{ name: ${name} }] } }\n`;
const LIMITS = ['per-user', 'tier-1', 'tier-2', 'plan-a', 'zoneA'].map(named).join('');
const check = (files: Record<string, string>) =>
  weir(['check', 'DIR', '--strict', '--merge-domains'], files);

test.each(['per_user', 'perUser', 'per-usr', 'per-users', 'per-uesr'])('warns about %s', (name) => {
  const { code, printed } = check({ 'a.yaml': file(LIMITS, replacing(name)) });
  expect([code, printed[0]]).toEqual([
    1,
    `DIR/a.yaml:8:3 descriptors[5] warning: '${name}' in replaces has no effect because no limit has that name. Did you mean 'per-user'?`,
  ]);
});

test.each(['per-user', 'legacy', 'tier-3', 'plan-b', 'zoneB', 'admin'])('accepts %s', (name) => {
  expect(check({ 'a.yaml': file(LIMITS, replacing(name)) }).code).toBe(0);
});

test('reads the names in all files of the domain, and in no others', () => {
  const [typo, other] = [replacing('per_user'), file(named('per_user'))];
  expect(check({ 'a.yaml': file(LIMITS), 'b.yaml': file(typo) }).code).toBe(1);
  expect(check({ 'a.yaml': file(LIMITS, typo), 'b.yaml': other }).code).toBe(0);
  expect(check({ 'a.yaml': file(LIMITS, typo), 'b.yaml': other.replace('shop', 'x') }).code).toBe(
    1,
  );
});
