/** Validates the Prometheus and Alertmanager files. */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, test } from 'vitest';
import { parse } from 'yaml';
import {
  describeWithAlertmanager,
  describeWithPrometheus,
  findPromtool,
} from '../support/programs.ts';
import { MONITORING, readAlerts } from './shipped.ts';

const RULE_TESTS = ['weir.rules.test.yml', 'weir.rules.days.test.yml'];
/** promtool evaluates days of samples, which takes minutes on a busy machine. */
const RULE_TESTS_MS_MAX = 10 * 60_000;

/** Runs a command in a folder of monitoring/. Returns its output if it fails, otherwise an empty string. */
function runForErrors(folder: string, program: string, ...args: string[]): string {
  const cwd = join(MONITORING, folder);
  const { status, stdout, stderr, error } = spawnSync(program, args, { cwd, encoding: 'utf8' });
  return status === 0 ? '' : `${stdout}${stderr}${error ?? ''}`;
}

describeWithPrometheus('with promtool', () => {
  const promtool = findPromtool();

  test('the rules are valid', () => {
    expect(runForErrors('prometheus', promtool, 'check', 'rules', 'weir.rules.yml')).toBe('');
  });

  test('each alert fires only for its own cause', { timeout: RULE_TESTS_MS_MAX }, () => {
    expect(runForErrors('prometheus', promtool, 'test', 'rules', ...RULE_TESTS)).toBe('');
  });
});

describeWithAlertmanager('with amtool', (alertmanager) => {
  const amtool = join(dirname(alertmanager), 'amtool');

  test('the routes are valid', () => {
    expect(runForErrors('alertmanager', amtool, 'check-config', 'alertmanager.yml')).toBe('');
  });

  test.each([
    ['page', 'on-call,chat'],
    ['ticket', 'chat'],
    ['escalate', 'second-line'],
  ])('routes %s to %s', (severity, receivers) => {
    const args = ['config', 'routes', 'test', '--config.file=alertmanager.yml'];
    const verifyFlag = `--verify.receivers=${receivers}`;
    const labels = [`severity=${severity}`, 'service=weir', 'job=weir'];
    expect(runForErrors('alertmanager', amtool, ...args, verifyFlag, ...labels)).toBe('');
  });
});

test('tickets that may resolve before morning are also sent at night', () => {
  const text = readFileSync(join(MONITORING, 'alertmanager/alertmanager.yml'), 'utf8');
  const { route } = parse(text) as { route: { routes: { matchers: string[] }[] } };
  const shortLived = readAlerts()
    .filter(
      ({ labels, for: duration }) => labels?.['severity'] === 'ticket' && duration === undefined,
    )
    .filter(({ expr }) => expr.includes('increase('))
    .map(({ alert }) => alert);
  expect(shortLived.length).toBeGreaterThan(4);
  const [named = ''] = route.routes.flatMap(({ matchers }) =>
    matchers.filter((matcher) => matcher.startsWith('alertname')),
  );
  expect(shortLived.filter((alert) => !named.includes(alert))).toEqual([]);
});

test('each alert has a test case in which it fires', () => {
  const fires = /alertname(?:="|: )(Weir\w+)/g;
  const tests = RULE_TESTS.map((name) =>
    readFileSync(join(MONITORING, 'prometheus', name), 'utf8'),
  );
  const tested = new Set([...tests.join('').matchAll(fires)].map(([, name]) => name));
  expect(readAlerts().filter(({ alert }) => !tested.has(alert))).toEqual([]);
});

test('each alert has a service, a severity and a summary', () => {
  for (const { alert, labels, annotations } of readAlerts()) {
    expect(labels, alert).toMatchObject({ service: 'weir' });
    expect(['page', 'ticket', 'escalate'], alert).toContain(labels?.['severity']);
    expect(annotations?.['summary'], alert).toMatch(/^\S.{10,}/);
  }
});
