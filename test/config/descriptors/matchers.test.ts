/** Validation of `values` and `cidr`. */
import { describe, expect, test } from 'vitest';
import { parseLimits } from '../../../src/config/parse-limits.ts';
import { formatProblem } from '../../../src/config/problem.ts';
import { decodeSlice, encodeSlice } from '../../../src/config/reload/descriptor-slice.ts';
import { weir } from '../../cli/run-weir.ts';

const LIMIT = 'rate_limit: {unit: hour, requests_per_unit: 1}';

/** Returns the problems without the file name. The descriptors start on line 3, one per line. */
function listProblems(...descriptors: string[]): string[] {
  const lines = descriptors.map((fields) => `  - {${fields}, ${LIMIT}}\n`);
  const { problems } = parseLimits('f', `domain: d\ndescriptors:\n${lines.join('')}`);
  return problems.map((problem) => formatProblem(problem).slice(2));
}

function expectProblems(fields: string, problems: string[]): void {
  const found = listProblems(`key: k, ${fields}`);
  expect(found.map((line) => line.replace(/^3:\d+ descriptors\[0\]\./, ''))).toEqual(problems);
}

describe('values', () => {
  test.each([
    ['values: [a, 1, yes]', []],
    ['values: [a, b, a]', ["values[2] warning: values lists 'a' more than once"]],
    [
      'values: []',
      [
        'values values is empty, so nothing would match: add an entry, or remove the key to match any value',
      ],
    ],
    ['values: ', ['values values must be a list of strings, not null']],
    ['values: a', ["values values must be a list of strings, not 'a': write [a]"]],
    [
      'values: [1.5, {a: 1}, ~]',
      [
        'values[0] error checking config: values is read as the number 1.5: put it in quotes',
        'values[1] values must be a list of strings, but this entry is a map',
        'values[2] values has an empty entry: remove it',
      ],
    ],
    [
      'value: b, values: [a]',
      ['values a descriptor can have only one of value, values and cidr: remove the others'],
    ],
  ])('%s', expectProblems);

  test('cannot be combined with a wildcard key', () => {
    expect(listProblems("key: 'k*', values: [a]")).toEqual([
      "3:25 descriptors[0].values key 'k*' contains a wildcard, which also matches the value: remove values",
    ]);
  });

  test('cannot overlap with a sibling', () => {
    const found = listProblems(
      'key: k, values: [a, b]',
      'key: k, value: b',
      'key: k, values: [c, a]',
    );
    expect(found.map((problem) => problem.split('. Remove that value')[0])).toEqual([
      "4:5 descriptors[1] duplicate descriptor composite key 'd.k_b': already defined on line 3",
      "5:5 descriptors[2] duplicate descriptor composite key 'd.k_a': already defined on line 3",
    ]);
  });

  test('cannot overlap across merged files', () => {
    const file = (fields: string) => `domain: d\ndescriptors: [{key: k, ${fields}, ${LIMIT}}]\n`;
    const files = { 'a.yaml': file('values: [a, b]'), 'b.yaml': file('value: b') };
    const { printed } = weir(['check', '--merge-domains', 'DIR'], files);
    expect(printed[0]).toContain(
      "duplicate descriptor composite key 'd.k_b': already defined in DIR/a.yaml",
    );
  });

  test('survive the transfer between threads', () => {
    const text = `domain: d\ndescriptors: [{key: k, values: [a, b], ${LIMIT}}]\n`;
    const descriptors = parseLimits('f', text).config?.descriptors ?? [];
    expect(descriptors[0]?.values).toEqual(['a', 'b']);
    expect([...decodeSlice(structuredClone(encodeSlice(descriptors)))]).toEqual(descriptors);
  });
});

describe('cidr', () => {
  test.each([
    ['cidr: [10.0.0.0/8, 2001:DB8::/32, ::1, 192.0.2.7, ::/0]', []],
    [
      'cidr: [10.0.0.0/8, ::ffff:10.0.0.0/104]',
      ["cidr[1] warning: cidr lists '10.0.0.0/8' more than once"],
    ],
    ['cidr: [10.1.2.3/8]', ["cidr[0] '10.1.2.3/8' has host bits set. Did you mean 10.0.0.0/8?"]],
    [
      "cidr: [10.0.0/8, '']",
      [
        "cidr[0] invalid network '10.0.0/8': use a value such as 10.0.0.0/8, 2001:db8::/32 or 192.0.2.7",
        'cidr[1] cidr has an empty entry: remove it',
      ],
    ],
    [
      'cidr: 10.0.0.0/8',
      ["cidr cidr must be a list of strings, not '10.0.0.0/8': write [10.0.0.0/8]"],
    ],
    [
      'values: [a], cidr: [10.0.0.0/8]',
      ['values a descriptor can have only one of value, values and cidr: remove the others'],
    ],
  ])('%s', expectProblems);

  test('reports both lines if two rules have the same network', () => {
    const found = listProblems(
      'key: ip, cidr: [10.0.0.0/8]',
      'key: ip, cidr: [10.0.0.0/16, 10.0.0.0/8]',
    );
    expect(found.map((problem) => problem.split('. Remove that value')[0])).toEqual([
      "4:5 descriptors[1] duplicate descriptor composite key 'd.ip_10.0.0.0/8': already defined on line 3",
    ]);
  });
});
