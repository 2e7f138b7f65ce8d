import { afterEach, expect, it } from 'vitest';
import { formatQuotaLines } from '../../../src/admin/inspect/quota-lines.ts';
import type { Quota } from '../../../src/core/rules/leased/quota.ts';
import { Unit } from '../../../src/core/rules/unit.ts';
import { GroupFixture, WAIT_TIMEOUT_MS } from '../../quota/peers/support/group-fixture.ts';
import { until } from '../../support/child.ts';

const COUNT: Quota = { kind: 'count', limit: 10, unit: Unit.DAY };
const RATE: Quota = { kind: 'rate', limit: 100, unit: Unit.SECOND, burst: 10 };

let fixture: GroupFixture;
afterEach(() => fixture.stop());

it('/leases shows the leader, its term, each session and each share', async () => {
  fixture = new GroupFixture();
  const alone = await fixture.add({ nodeId: 'alone' });
  alone.track('a\nb', COUNT);
  alone.track('c', RATE);
  await alone.waitUntilAllowed('a\nb');
  const lines = await until(
    () => [...formatQuotaLines(alone.group, performance.now())].map(withoutNumbers),
    (all) => all.some((line) => line.startsWith('share "c"')),
    WAIT_TIMEOUT_MS,
  );
  expect(lines).toEqual([
    'leader: alone',
    'this replica: alone, session=N, leased for N.Ns, clock=good',
    'this voter: leader, term=N, commit=N, applied=N',
    'session N: alone, shares=N, may spend for N.Ns',
    'limit "a\\nb": N per DAY, taken=N',
    'share "a\\nb": session=N, granted=N, used=N, returned=N',
    'limit "c": N per SECOND',
    'share "c": session=N, rate=N, burst=N',
  ]);
});

it('/leases of a lessee shows only its own session', { tags: 'slow' }, async () => {
  fixture = await GroupFixture.start(1);
  const lessee = await fixture.add({ nodeId: 'lessee' });
  lessee.track('a', COUNT);
  await lessee.waitUntilAllowed('a');
  expect([...formatQuotaLines(lessee.group, performance.now())].map(withoutNumbers)).toEqual([
    'leader: voter-N',
    'this replica: lessee, session=N, leased for N.Ns, clock=good',
  ]);
});

function withoutNumbers(line: string): string {
  return line.replaceAll(/\d+/g, 'N');
}
