/** The oracle covers the overrides of one domain. An override of `*` has its own index, which must agree with them. */
import { expect, onTestFinished } from 'vitest';
import { stringify } from 'yaml';
import { createLimitsDirectory } from '../config/support.ts';
import { testRounds } from '../support/runner/rounds.ts';
import { deriveSeed } from '../support/seeded.ts';
import { generateEntries, generateOverrides } from './generate/actions.ts';
import { generateDomain } from './generate/limits-file.ts';
import { Random } from './generate/random.ts';
import { AUTHOR } from './pair.ts';
import { Replica } from './replica.ts';

/** A round has this many generated files, and draws overrides this many times for each. */
const ROUNDS = { short: 1, long: 8 };

const isUnmatched = ({ value }: { value: string }): boolean => value === 'eve';

async function compareOverrides(number: number, draws: number): Promise<void> {
  const random = new Random(deriveSeed(number));
  const { file, routes } = generateDomain(random, 'shop');
  const replica = await Replica.start({
    LIMITS_DIRECTORY: createLimitsDirectory({ 'shop.yaml': stringify(file) }),
  });
  onTestFinished(() => replica.stop());
  const limited = routes.filter(({ rule }) => rule.rate_limit?.unlimited !== true);
  const overrides = Array.from({ length: draws }, () =>
    limited.flatMap((route) =>
      generateOverrides(random, { ...route, clients: [generateEntries(random, route)] }),
    ),
  )
    .flat()
    // A rule for one value also has clients that match no rule, and the API refuses an override of those.
    .filter(({ target }) => !('entries' in target && target.entries?.some(isUnmatched)));
  const clients = routes.flatMap((route) => route.clients);
  const listLimits = async (pickDomain: () => string, isMixed = false): Promise<string[]> => {
    const steps: string[] = [];
    await replica.admin('SetOverride', {
      override: { target: { domain: 'shop' }, mode: 'local', ...AUTHOR },
      lasts: '3600s',
    });
    for (const { target, effect } of overrides) {
      const change = 'limit' in effect ? { limit: String(effect.limit) } : effect;
      const override = { target: { domain: pickDomain(), ...target }, ...change, ...AUTHOR };
      const response = await replica.admin('SetOverride', { override, lasts: '3600s' });
      // An override of one domain does not replace one of '*' under another name, but warns if that one outranks it.
      if (isMixed && JSON.stringify(response).includes('takes precedence')) {
        const repeated = { ...override, target: { ...target, domain: '*' } };
        await replica.admin('SetOverride', { override: repeated, lasts: '3600s' });
      }
      const responses = await Promise.all(
        clients.map((entries) => replica.getCounters('shop', entries)),
      );
      const limits = responses.map((counters) => counters.map(({ allows }) => allows));
      steps.push(JSON.stringify([target, effect, limits]));
    }
    await replica.admin('ClearOverrides', { target: { domain: '*' }, all: true, ...AUTHOR });
    return steps;
  };
  const expected = await listLimits(() => 'shop');
  expect(await listLimits(() => '*'), `file ${number}`).toEqual(expected);
  expect(await listLimits(() => random.pick(['shop', '*']), true), `file ${number}`).toEqual(
    expected,
  );
}

testRounds(
  "overrides of '*' give the same limits as overrides of the domain",
  ROUNDS,
  async (size) => {
    for (let number = 1; number <= size; number += 1) await compareOverrides(number, size);
  },
);
