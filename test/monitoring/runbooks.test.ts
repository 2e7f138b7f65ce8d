/** Every alert and panel links to a runbook, and the runbooks name only alerts, metrics and panels that exist. */

import { expect, test } from 'vitest';
import { PROBLEM_KINDS } from '../../src/core/problem-kinds.ts';
import { WEIR_METRICS } from '../../src/telemetry/metric-table.ts';
import { listLinkedAnchors, readAlerts, readDashboards, readRunbooks } from './shipped.ts';

const runbooks = readRunbooks();
/** An alert for several kinds of problem links to the runbook of each kind. The section Problems explains such alerts. */
const alerts = readAlerts().map(({ alert, annotations }) => ({
  alert,
  url: annotations?.['runbook_url']?.replace('{{ $labels.runbook }}', 'problems'),
}));
const PARTS = ['Impact', 'Check', 'Fix'];

test('every alert and every panel links to an existing section', () => {
  const links = listLinkedAnchors();
  expect(links.length).toBeGreaterThan(20);
  expect(links.filter(({ anchor }) => !runbooks.has(anchor))).toEqual([]);
  for (const { alert, url } of alerts) {
    expect(url, alert).toMatch(/#[\w-]+$/);
  }
});

test('the linked section names the alert', () => {
  for (const { alert, url } of alerts) {
    const anchor = url?.split('#')[1] ?? '';
    expect(runbooks.get(anchor), alert).toContain(`\`${alert}\``);
  }
});

test('the sections name no alert that does not exist', () => {
  const known = new Set(alerts.map(({ alert }) => alert));
  const named = [...runbooks.values()].flatMap((text) => text.match(/\bWeir[A-Z]\w+/g) ?? []);
  expect(named.filter((name) => !known.has(name))).toEqual([]);
});

test('every linked section gives the impact, a check and a fix', () => {
  const ofProblems = Object.values(PROBLEM_KINDS).map(({ runbook }) => runbook);
  for (const anchor of new Set([
    ...listLinkedAnchors().map((link) => link.anchor),
    ...ofProblems,
  ])) {
    const text = runbooks.get(anchor) ?? '';
    expect(
      PARTS.filter((part) => !text.includes(`**${part}**`)),
      anchor,
    ).toEqual([]);
  }
});

test('unrecorded usage links to the section that names it', () => {
  expect(runbooks.get(PROBLEM_KINDS.usage_not_recorded.runbook)).toMatch(
    /^## Usage is not recorded/,
  );
});

/** These come from prom-client, not from WEIR_METRICS. */
const RUNTIME = [
  'process_cpu_seconds_total',
  'process_resident_memory_bytes',
  'nodejs_eventloop_lag_p99_seconds',
];

test('the commands look for metrics that exist', () => {
  const lines = [...WEIR_METRICS.map(({ name }) => name), ...RUNTIME].map((name) => `${name} 1`);
  const commands = [...runbooks.values()].flatMap(
    (text) => text.match(/6070\/metrics [^`\n]*/g) ?? [],
  );
  expect(commands.length).toBeGreaterThan(4);
  for (const command of commands) {
    const [, pattern = ''] = /grep (?:-E )?'?(\^.+?)'?$/.exec(command) ?? [];
    expect(pattern, command).not.toBe('');
    const [, head = pattern, choices = '', tail = ''] = /^(.*)\((.*)\)(.*)$/.exec(pattern) ?? [];
    for (const choice of choices.split('|')) {
      const matcher = new RegExp(head + choice + tail);
      expect(
        lines.some((line) => matcher.test(line)),
        `${command}: ${choice}`,
      ).toBe(true);
    }
  }
});

test('the metrics named in the text exist', () => {
  const known = new Set<string>(WEIR_METRICS.map(({ name }) => name));
  const named = [...runbooks.values()].flatMap((text) => text.match(/(?<=`)weir_\w+(?=`)/g) ?? []);
  expect(named.length).toBeGreaterThan(10);
  expect(named.filter((name) => !known.has(name))).toEqual([]);
});

test('the panels named in the text exist', () => {
  const dashboards = readDashboards().join('');
  const named = [...runbooks.values()].flatMap((text) =>
    [...text.matchAll(/(?<!\*)\*([A-Z][^*]+)\*(?!\*)/g)].map(([, name = '']) => name),
  );
  expect(named.length).toBeGreaterThan(15);
  const exists = (name: string): boolean => dashboards.includes(`"${name}"`);
  expect(named.filter((name) => !exists(name.replaceAll('\n', ' ')))).toEqual([]);
});
