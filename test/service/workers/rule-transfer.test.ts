/** The transfer of rules from the supervisor to a worker. */
import { expect, test } from 'vitest';
import { compileDomain } from '../../../src/config/reload/compile-domain.ts';
import { encodeSlice } from '../../../src/config/reload/descriptor-slice.ts';
import type { DomainRules } from '../../../src/core/rules/domain-rules.ts';
import type { RuleSet } from '../../../src/core/rules/rule-set.ts';
import type { RulesCommand } from '../../../src/service/workers/protocol.ts';
import { ReceivedRuleSource } from '../../../src/service/workers/received-rules.ts';
import {
  NO_RULES,
  type RetainedRuleSet,
  RetainedRules,
} from '../../../src/service/workers/retained-rules.ts';
import { findLimit } from '../../config/start-registry.ts';
import { compileOptions } from '../../config/support.ts';
import { flatten } from '../../support/rules.ts';

async function* toAsyncIterable<T>(slices: readonly T[]): AsyncGenerator<T> {
  yield* slices;
}

/** Compiles a domain while the supervisor records its descriptors. */
async function load(
  retainedRules: RetainedRules,
  domain: string,
  ...limits: readonly string[]
): Promise<DomainRules> {
  const slices = limits.map((limit, index) => encodeSlice(flatten([{ key: `k${index}`, limit }])));
  return compileDomain(domain, retainedRules.tap(domain, toAsyncIterable(slices)), compileOptions);
}

function createRuleSet(version: number, domains: Readonly<Record<string, DomainRules>>): RuleSet {
  return { version, domains: new Map(Object.entries(domains)), brokenDomains: new Set(['bad']) };
}

interface Receiver {
  readonly source: ReceivedRuleSource;
  readonly ready: number[];
  readonly current: RuleSet[];
  /** Sends the revisions that are not in `known`. Resolves with the commands once the set is compiled. */
  send(set: RetainedRuleSet, known?: readonly number[]): Promise<readonly RulesCommand[]>;
}

function createReceiver(): Receiver {
  const ready: number[] = [];
  const current: RuleSet[] = [];
  const source = new ReceivedRuleSource({
    compile: compileOptions,
    onReady: (version) => ready.push(version),
    onCurrent: (set) => current.push(set),
    onInitialized: () => {},
  });
  return {
    source,
    ready,
    current,
    async send({ version, domains, broken }, known = []) {
      const fresh = domains.filter(({ revision }) => !known.includes(revision));
      const commands: RulesCommand[] = [
        ...fresh.flatMap(({ revision, slices }) =>
          slices.map((slice) => ({ kind: 'slice' as const, revision, slice })),
        ),
        {
          kind: 'rules',
          version,
          domains: domains.map(({ domain, revision }) => ({ domain, revision })),
          broken,
        },
      ];
      for (const command of commands) source.receive(structuredClone(command));
      await expect.poll(() => ready.at(-1)).toBe(version);
      return commands;
    },
  };
}

test('activates the rules from the supervisor on commit', async () => {
  const retainedRules = new RetainedRules();
  const set = retainedRules.retain(
    createRuleSet(1, { shop: await load(retainedRules, 'shop', '5/hour', '7/hour') }),
  );
  const { source, ready, current, send } = createReceiver();
  let isStarted = false;
  const started = source.start().then(() => {
    isStarted = true;
  });
  await send(set);
  expect([ready, current, source.current, isStarted]).toEqual([[1], [], null, false]);
  source.receive({ kind: 'commit', version: 1 });
  await started;
  expect(current).toEqual([source.current]);
  expect(findLimit(source.current, 'shop', 'k0')).toBe(5);
  expect(findLimit(source.current, 'shop', 'k1')).toBe(7);
  expect(source.current).toMatchObject({ version: 1, brokenDomains: new Set(['bad']) });
});

test('sends and recompiles only the domains that changed', async () => {
  const retainedRules = new RetainedRules();
  const shop = await load(retainedRules, 'shop', '5/hour');
  const first = retainedRules.retain(
    createRuleSet(1, { shop, edge: await load(retainedRules, 'edge', '6/hour') }),
  );
  const { source, send } = createReceiver();
  await send(first);
  source.receive({ kind: 'commit', version: 1 });
  const before = source.current?.domains.get('shop');
  let previous = { rules: first, limit: 6 };
  for (const [version, limit] of [
    [2, 60],
    [3, 600],
  ] as const) {
    const edge = await load(retainedRules, 'edge', `${limit}/hour`);
    const rules = retainedRules.retain(createRuleSet(version, { shop, edge }));
    const commands = await send(
      rules,
      previous.rules.domains.map(({ revision }) => revision),
    );
    expect(commands.map(({ kind }) => kind)).toEqual(['slice', 'rules']);
    expect(findLimit(source.current, 'edge', 'k0')).toBe(previous.limit);
    source.receive({ kind: 'commit', version });
    expect(findLimit(source.current, 'edge', 'k0')).toBe(limit);
    expect(source.current?.domains.get('shop')).toBe(before);
    previous = { rules, limit };
  }
});

test('gives a new worker all domains of the latest set', async () => {
  const retainedRules = new RetainedRules();
  const shop = await load(retainedRules, 'shop', '5/hour');
  retainedRules.retain(createRuleSet(1, { shop }));
  const latest = retainedRules.retain(
    createRuleSet(2, { shop, empty: await load(retainedRules, 'empty') }),
  );
  const { source, send } = createReceiver();
  await send(latest);
  source.receive({ kind: 'commit', version: 2 });
  expect(findLimit(source.current, 'shop', 'k0')).toBe(5);
  expect(findLimit(source.current, 'empty', 'k0')).toBeNull();
});

test('ignores a commit of a version that is not prepared', async () => {
  const { source, current } = createReceiver();
  source.receive({ kind: 'commit', version: 3 });
  expect([source.current, current]).toEqual([null, []]);
});

test('starts without rules if no valid limits were loaded', async () => {
  const { source, current, send } = createReceiver();
  await send(NO_RULES);
  source.receive({ kind: 'commit', version: 0 });
  await source.start();
  expect([source.current, current]).toEqual([null, []]);
});

test('close unblocks a start that waits for rules', async () => {
  const { source } = createReceiver();
  const started = source.start();
  await source.close();
  await started;
});
