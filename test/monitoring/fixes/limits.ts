/** Incidents in which limits are missing or wrong. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'vitest';
import { until } from '../../support/waiting.ts';
import { PAIR } from '../real-fleet.ts';
import type { RealFix, Step } from './run-fix.ts';
import { AMPLE, buildFile, CLIENTS, type Scene } from './scene.ts';

const NO_RULES = ['WeirNoRules'];
const HARM = { pages: ['WeirRejectsManyClients'], problems: ['mass_rejections'] } as const;
const BLOCKED = Array.from({ length: 32 }, (_, n) => `u${n}`);

const deployValidFile: Step = ({ fleet }) => fleet.a.edit(buildFile());

/** The page's `action` prints this label. */
async function runPageCommand(scene: Scene, expected: RegExp): Promise<void> {
  const undo = /(?<=^weir_rule_edit_harm_ratio\{.*undo=")[^"]+/m;
  const command = undo.exec(await scene.fleet.a.metrics())?.[0] ?? '';
  expect(command).toMatch(expected);
  await scene.run(command);
  await until(
    () => scene.send(),
    (statuses) => statuses.every((status) => status === 200),
  );
}

async function importPlans(scene: Scene, blocked: readonly string[]): Promise<void> {
  const folder = scene.resources.adopt(mkdtempSync(join(tmpdir(), 'weir-')), (path) =>
    rmSync(path, { recursive: true }),
  );
  const rows = Array.from({ length: CLIENTS }, (_, n) => `u${n},pro,${blocked.includes(`u${n}`)}`);
  writeFileSync(join(folder, 'plans.csv'), ['user,plan,blocked', ...rows].join('\n'));
  await scene.run(`weir customer import shop ${folder}/plans.csv --reason sync`);
}

export const WITH_PLANS = {
  fleet: { limits: buildFile(`1, plans: { pro: ${AMPLE} }`, 'customer_key: user') },
  prepare: (scene) => importPlans(scene, []),
} satisfies Partial<RealFix>;

export const LIMITS_FIXES: readonly RealFix[] = [
  {
    name: 'a replica starts with an invalid file',
    pages: ['WeirDomainBroken', 'WeirAnswersFail'],
    follows: ['no-rules: If a file is invalid', 'answers-fail: If WeirDomainBroken'],
    cause: ({ fleet }) => fleet.restart(0, { limits: buildFile('many') }),
    repair: deployValidFile,
  },
  {
    name: 'a replica starts with an invalid file, and fails open',
    pages: ['WeirDomainBroken', 'WeirAnswersDegraded'],
    follows: ['no-rules: If a file is invalid', 'answers-degraded: limits'],
    cause: ({ fleet }) =>
      fleet.restart(0, { limits: buildFile('many'), env: { LIMITS_FAILURE_MODE: 'open' } }),
    repair: deployValidFile,
  },
  {
    name: 'a replica starts with an empty directory',
    pages: NO_RULES,
    follows: [
      'gone: If the response says that no limits are loaded',
      'no-rules: If the directory or ConfigMap is empty',
    ],
    cause: async ({ fleet }) => {
      await fleet.restart(0, { files: {} });
      expect(await fleet.a.service.get('http', '/ready')).toContain('no limits are loaded');
    },
    repair: deployValidFile,
  },
  {
    name: 'LIMITS_DIRECTORY is wrong',
    pages: NO_RULES,
    follows: ['no-rules: If limits= in the log line'],
    cause: async ({ fleet }) => {
      await fleet.restart(0, {
        env: { RUNTIME_ROOT: '', RUNTIME_SUBDIRECTORY: '', LIMITS_DIRECTORY: '{dir}/limts' },
      });
      await expect.poll(() => fleet.a.child?.output).toMatch(/weir serves.* limits=\S+\/limts/);
    },
    repair: ({ fleet }) => fleet.restart(0),
  },
  {
    name: 'Envoy calls a replica that has no limits yet',
    pages: NO_RULES,
    follows: ['no-rules: If Envoy calls'],
    fleet: { replicas: PAIR },
    cause: ({ fleet }) => fleet.restart(1, { files: {} }),
    meanwhile: (scene) => scene.deployEnvoy({ calledReplicas: 1 }),
    repair: ({ fleet }) => fleet.b.edit(buildFile()),
  },
  {
    name: 'an edit cuts a limit, and locks out its clients',
    ...HARM,
    follows: ['wrong-limit: After an edit'],
    cause: ({ fleet }) => fleet.edit(buildFile('1, block_for: 1h')),
    problems: ['mass_rejections', 'mass_lockouts'],
    meanwhile: (scene) => runPageCommand(scene, /^weir override set .* && weir lockout lift /),
    repair: async (scene) => {
      await scene.fleet.edit(buildFile(`${AMPLE}, block_for: 1h`));
      await scene.run('weir override clear shop users --reason fixed');
    },
  },
  {
    name: 'an edit requires a misspelled key',
    ...HARM,
    follows: ['wrong-limit: After an edit'],
    cause: ({ fleet }) => fleet.edit(buildFile(AMPLE, 'required_keys: [usr]')),
    meanwhile: (scene) => runPageCommand(scene, /--mode open/),
    announced: ['WeirProblem'],
    repair: async (scene) => {
      await deployValidFile(scene);
      await scene.run('weir override clear shop --reason fixed');
    },
  },
  {
    name: 'an override is too low',
    ...HARM,
    follows: ['wrong-limit: After a wrong override'],
    cause: (scene) => scene.run('weir override set shop users --limit 1/year --reason typo'),
    repair: (scene) => runPageCommand(scene, /^weir override clear /),
  },
  {
    name: 'an import blocks most customers',
    ...HARM,
    follows: ['wrong-limit: After a wrong import'],
    ...WITH_PLANS,
    cause: (scene) => importPlans(scene, BLOCKED),
    repair: (scene) => runPageCommand(scene, /^weir customer undo /),
  },
  {
    name: 'most customers are blocked',
    ...HARM,
    follows: ['wrong-limit: If customers are blocked'],
    fleet: { limits: buildFile(AMPLE, 'customer_key: user') },
    cause: async (scene) => {
      for (const user of BLOCKED)
        await scene.run(`weir customer block shop user=${user} --reason unpaid`);
    },
    repair: async (scene) => {
      for (const user of BLOCKED)
        await scene.run(`weir customer unblock shop user=${user} --reason paid`);
    },
  },
];
