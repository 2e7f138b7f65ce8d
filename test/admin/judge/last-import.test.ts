import { expect, test } from 'vitest';
import { createImportFinder } from '../../../src/admin/judge/last-import.ts';
import { refuse } from '../problems/fixtures.ts';

const IMPORT = { action: 'customers-imported', undoId: '1a' };
const SET = { action: 'customer-set' };

/** `changes` start with the newest, and each one's time is its index. */
function createFinder(changes: Record<string, unknown>[], now = () => 0) {
  const toEntry = ({ domain = 'shop', ...rest }: Record<string, unknown>, atMs: number) => {
    return { id: '', atMs, domain: String(domain), descriptor: '', text: JSON.stringify(rest) };
  };
  const read: Parameters<typeof createImportFinder>[0]['read'] = async ({ matches, countMax }) =>
    ({ entries: changes.map(toEntry).filter(matches).slice(0, countMax) }) as never;
  return createImportFinder({ read }, now);
}

test.each([
  ['a change of one customer', SET, 1],
  ['a change of a blocked customer', { ...SET, isBlocked: true, wasBlocked: true }, 1],
  ['a new block', { ...SET, isBlocked: true }, null],
  ["another domain's import", { ...IMPORT, domain: 'blog' }, 1],
  ['another import', IMPORT, 0],
  ['a damaged entry', {}, 1],
])('the import to blame if %s follows one', async (_, later, atMs) => {
  const found = await createFinder([later, IMPORT])('shop', 'loss');
  expect(found).toEqual(atMs === null ? null : { atMs, undoId: '1a' });
});

const BLOCKED = '{"blocked":true}';
const IDLE = { added: 0, changed: 0, unchanged: 9, removed: 0 };

test.each([
  ['changed nothing', { counts: IDLE }, 'loss', 1, { blocked: 9 }],
  ['blocked nobody', { accessChanges: {} }, 'loss', 0, {}],
  ['blocked nobody', { accessChanges: {} }, 'blocks', 1, { blocked: 9 }],
  ['unblocked someone', { accessChanges: { unblocked: 9 } }, 'blocks', 0, { unblocked: 9 }],
  ['has no totals', {}, 'blocks', 0, undefined],
  ['lists only a plan', { changes: [['user=a', '', 'pro']] }, 'blocks', 1, { blocked: 9 }],
  ['lists only a block', { changes: [['user=a', '', BLOCKED]] }, 'blocks', 0, { blocked: 1 }],
] as const)(
  'the import to blame if a later one %s (%j), for %s',
  async (_, later, harm, atMs, accessChanges) => {
    const find = createFinder([
      { ...IMPORT, ...later },
      { ...IMPORT, accessChanges: { blocked: 9 } },
    ]);
    expect(await find('shop', harm)).toEqual({ atMs, undoId: '1a', accessChanges });
  },
);

test('a result is reused for 30 s, and a failed search finds nothing', async () => {
  const [changes, clock] = [[SET], { now: 1000 }];
  const find = createFinder(changes, () => clock.now);
  expect(await find('shop', 'loss')).toBeNull();
  changes.push(IMPORT);
  clock.now += 29_999;
  expect(await find('shop', 'loss')).toBeNull();
  clock.now += 1;
  expect(await find('shop', 'loss')).toMatchObject({ undoId: '1a' });
  expect(await createImportFinder({ read: refuse }, () => 0)('shop', 'loss')).toBeNull();
});
