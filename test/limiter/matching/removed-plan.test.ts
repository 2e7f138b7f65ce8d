/** Which rejections are blamed on an edit that takes a plan off a limit. */
import { expect, test } from 'vitest';
import { indexLastChanges, listBaselines } from '../../../src/admin/judge/last-changes.ts';
import { summarizeEdit } from '../../../src/config/edits/summarize-edit.ts';
import { carryBaselines } from '../../../src/service/edits/domain-record.ts';
import { captureParsed, parse } from '../../config/edits/limits.ts';
import { runScenario } from '../scenario.ts';

const limit = (plans: string, requests = 2) =>
  `rate_limit: { unit: day, requests_per_unit: ${requests}${plans && `, plans: { ${plans} }`} }`;
const OLD = limit('pro: 100');
const TYPO = limit('por: 100');

/** Makes the edits in turn, and returns how many rejections of `steps` are new. */
async function countNew(versions: readonly string[], steps: string): Promise<number | undefined> {
  const parsed = await Promise.all(
    versions.map((text) => captureParsed(parse(`{ user, ${text} }`))),
  );
  const edits = await Promise.all(
    parsed.slice(1).map(async (next, index) => {
      const { limits = [] } = (await summarizeEdit('d', parsed[index]!, next)) ?? {};
      return { id: String(index), domain: 'd', atMs: index, fingerprint: String(index), limits };
    }),
  );
  const file = `descriptors:
  - { key: user, ${versions.at(-1)} }
  - { key: other, ${limit('pro: 9, trial: 9')} }`;
  const baselines = listBaselines(indexLastChanges(carryBaselines(edits)));
  return runScenario(file, steps).traffic.drain(baselines)[0]?.counts.newlyRejected;
}

const PRO = 'customer user=a pro, user=a@50 rejected';

test.each([
  ['a misspelled plan', [OLD, TYPO], PRO, 1],
  ['the removal of all plans', [OLD, limit('')], PRO, 1],
  ['an unlimited plan', [limit('pro: unlimited'), TYPO], PRO, 1],
  ['a default of 0', [limit('pro: 100', 0), limit('por: 100', 0)], PRO, 1],
  ['a second edit that leaves the typo', [OLD, TYPO, limit('por: 100', 3)], PRO, 1],
  ['a customer who was over the plan', [OLD, TYPO], PRO.replace('50', '101'), 0],
  ['a plan that the limit never named', [OLD, TYPO], PRO.replace('pro', 'trial'), 0],
  ['a client without a plan', [OLD, TYPO], 'user=a@50 rejected', 0],
])('%s', async (_, versions, steps, expected) => {
  expect(await countNew(versions, steps)).toBe(expected);
});
