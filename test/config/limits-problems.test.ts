import { describe, expect, test } from 'vitest';
import { parseLimits } from '../../src/config/parse-limits.ts';
import { listProblems } from './parse-text.ts';

const fileWithLimit = (fields: string): string => `domain: d
descriptors:
  - key: k
    rate_limit:
${fields.replaceAll(/^/gm, '      ')}
`;

describe('problems', () => {
  test('are all reported in one run, with position, value and allowed range', () => {
    const text = `domain: d
descriptors:
  - key: a
    rate_limit:
      unit: fortnight
      requests_per_unit: -1
  - key: a
    ratelimit: {}
    shadow_mode: maybe
  - value: v
    rate_limit: {unit: hour, requests_per_unit: 1, name: n, replaces: [{name: n}, {name: ''}]}
`;
    expect(listProblems(text)).toEqual([
      "8:5 descriptors[1].ratelimit config error, unknown key 'ratelimit'. Did you mean 'rate_limit'?",
      '6:26 descriptors[0].rate_limit.requests_per_unit requests_per_unit must be an integer from 0 to 1000000000000000, not -1',
      "9:18 descriptors[1].shadow_mode shadow_mode must be true or false, not 'maybe'",
      "5:13 descriptors[0].rate_limit.unit invalid rate limit unit 'fortnight': must be second, minute, hour, day, week, month or year",
      "7:5 descriptors[1] duplicate descriptor composite key 'd.a': already defined on line 3. Merge the two 'a' descriptors",
      '10:5 descriptors[2].key descriptor has empty key',
      '11:79 descriptors[2].rate_limit.replaces[0].name replaces should not contain name of same descriptor',
      '11:90 descriptors[2].rate_limit.replaces[1].name should not have an empty replaces entry',
    ]);
  });

  test.each([
    [
      'requests_per_unit: 1000000000000001',
      '1000000000000000, not 1000000000000001: use a smaller limit with a shorter unit, such as day instead of month',
    ],
    ['requests_per_unit: "5"', "integer from 0 to 1000000000000000, not '5': remove the quotes"],
    ['requests_per_unit: 100,000', "not '100,000': write numbers without commas, such as 100000"],
    ['{requests_per_unit: 100,000}', 'not of type string: 0: write numbers without commas'],
    ['- unit: day', 'rate_limit must be a map, not a list: for several limits, use rate_limits'],
    ['unit: 5 minutes', "Did you mean 'minute' with unit_multiplier: 5?"],
    ['requests_per_unit: true', 'integer from 0 to 1000000000000000, not true'],
    ['requests_per_unit: 1.5', 'error checking config: requests_per_unit must be an integer'],
    ['requests_per_unit: 1e3', 'error checking config: requests_per_unit must be an integer'],
    ['requests_per_unit: 18446744073709551615', 'error checking config'],
    ['unlimited: 1', 'unlimited must be true or false, not 1'],
    ['unlimited: "true"', "unlimited must be true or false, not 'true': remove the quotes"],
    ['unlimited: 0.5', 'error checking config: unlimited must be true or false, not 0.5'],
    ['name: 1.5', 'error checking config: name is read as the number 1.5: put it in quotes'],
    ['name: {key: x}', 'name must be a string, not a map'],
    ['replaces: {name: x}', 'replaces must be a list, not a map'],
    ['replaces: x', "replaces must be a list, not 'x'"],
    ['replaces: [x]', 'yaml file contains list of type other than map: x'],
    ['replaces: [[x]]', 'yaml file contains list of type other than map: a list'],
    ['replaces: [~]', 'yaml file contains list of type other than map: <nil>'],
    ['name: [{key: x}]', 'name must be a string, not a list'],
    ['name: !!int x', "cannot decode 'x' as a !!int"],
    ['? {a: b}\n: c', 'invalid map key: a key must be a string, not a map or a list'],
    ['.inf: x', 'key is not of type string: +Inf'],
    ['yes: x', 'key is not of type string: true'],
    ['~: x', 'key is not of type string: <nil>'],
    [`unit: ${'x'.repeat(99)}`, 'invalid rate limit unit'],
  ])('%s', (fields, message) => {
    const errors = listProblems(fileWithLimit(fields)).filter((line) => !line.includes('warning'));
    expect(errors[0]).toContain(message);
  });

  test('are reported once per mistake', () => {
    expect(listProblems(fileWithLimit('unit: hour\nrequests_per_unit: 1.5'))).toHaveLength(1);
    expect(listProblems('domain: 1.5\n')).toHaveLength(1);
    expect(listProblems('domain: d\ndescriptors: [[a]]\n')).toHaveLength(1);
    expect(listProblems('domain: {key: d}\n').filter((line) => !line.includes('warning'))).toEqual([
      '1:9 domain domain must be a string, not a map',
    ]);
  });

  test('truncate long values', () => {
    const [line] = listProblems(fileWithLimit(`unit: hour\nrequests_per_unit: ${'x'.repeat(500)}`));
    expect(line?.length).toBeLessThan(200);
  });

  test.each([
    ['- a\n- b\n', '1:1 a limits file must be a map with a domain, not a list'],
    ['just text\n', '1:1 a limits file must be a map with a domain, not plain text'],
    ['', '1:1 domain config file cannot have empty domain'],
    ['# only a comment\n', '1:1 domain config file cannot have empty domain'],
    ['~\n', '1:1 domain config file cannot have empty domain'],
    ['domain:\n', '1:8 domain config file cannot have empty domain'],
  ])('rejects text that is not a limits file: %j', (text, problem) => {
    expect(listProblems(text)).toEqual([problem]);
  });

  test.each([
    [
      "domain: 'a\n",
      "2:1 error loading config file: yaml: found unexpected end of stream: the ' on line 1 is not closed",
    ],
    [
      'domain: a\ndescriptors:\n\t- key: k\n',
      '3:1 error loading config file: yaml: found character that cannot start any token: tabs are not allowed in indentation, so use spaces',
    ],
    [
      'domain: a\ndescriptors: b: c\n',
      "2:14 error loading config file: yaml: mapping values are not allowed in this context: a value that contains ': ' must be in quotes",
    ],
    [
      'domain: a\nx: \u0001\ny: z\n',
      '2:4 error loading config file: yaml: control characters are not allowed',
    ],
    [
      'domain: a\n\u0000',
      '2:1 error loading config file: yaml: control characters are not allowed',
    ],
  ])('rejects invalid YAML: %j', (text, problem) => {
    expect(listProblems(text)[0]).toBe(problem);
  });

  test.each([
    ['domain: d\ndescriptors:\n  - {key: k\n', 'd'],
    ['domain: d\ndomain: e\ndescriptors: {{\n', 'e'],
    ['domain:\ndescriptors: {{\n', null],
    ['- [', null],
    ['domain: d\nfoo: 1\n', 'd'],
  ])('finds the domain of an invalid file if possible: %j', (text, domain) => {
    const parsed = parseLimits('f', text);
    expect(parsed.domain).toBe(domain);
    expect(parsed.config).toBeNull();
  });
});

describe('warnings', () => {
  test.each([
    [
      fileWithLimit('unit: hour\nrequests_per_unit: 1\nshadow_mode: true'),
      "7:7 descriptors[0].rate_limit.shadow_mode warning: 'shadow_mode' has no effect here: it belongs in a descriptor or an entry of rate_limits",
    ],
    [
      fileWithLimit('unit: hour'),
      '5:7 descriptors[0].rate_limit.requests_per_unit warning: requests_per_unit is missing and defaults to 0, which rejects every request',
    ],
    [
      fileWithLimit('unit: foo\nunlimited: true'),
      "5:13 descriptors[0].rate_limit.unit warning: unit 'foo' is ignored because the limit is unlimited",
    ],
    [
      'domain: a\ndomain: b\n',
      "2:1 domain warning: key 'domain' appears more than once: only the last one is used",
    ],
    [
      'domain: a\nname: b\n',
      "2:1 name warning: 'name' has no effect here: it belongs in rate_limit or an entry of replaces",
    ],
  ])('%j', (text, warning) => {
    expect(listProblems(text)).toEqual([warning]);
    expect(parseLimits('f', text).config).not.toBeNull();
  });
});

describe('metadata that cannot be converted to JSON', () => {
  test.each([
    [
      'a: .nan',
      '3:28 descriptors[0].metadata error parsing metadata: .nan cannot be represented in JSON',
    ],
    [
      'a: [-.inf]',
      '3:29 descriptors[0].metadata error parsing metadata: -.inf cannot be represented in JSON',
    ],
    ['[a] : b', '3:25 descriptors[0].metadata error parsing metadata: a key must be a string'],
    [
      '*m : b',
      "3:25 descriptors[0].metadata error loading config file: yaml: unknown anchor 'm' referenced: if *m is a string, put it in quotes",
    ],
  ])('%s', (fields, problem) => {
    expect(listProblems(`domain: d\ndescriptors:\n  - {key: k, metadata: {${fields}}}\n`)[0]).toBe(
      problem,
    );
  });

  test.each(['[a]', 'text', '5'])('must be a map, not %s', (value) => {
    const [problem] = listProblems(`domain: d\ndescriptors:\n  - {key: k, metadata: ${value}}\n`);
    expect(problem).toContain('metadata must be a map, not');
  });
});

describe('syntax errors', () => {
  test('are reported once if the others follow from the first', () => {
    expect(listProblems('"'.repeat(5000))).toHaveLength(1);
  });

  test('are reported separately if each line has its own mistake', () => {
    const text = 'domain: d\ndescriptors:\n  - key: a\n    value: *\n  - key: b\n    value: *\n';
    expect(listProblems(text)).toHaveLength(2);
  });

  test('include nesting that overflows the stack', { tags: 'slow' }, () => {
    expect(listProblems('['.repeat(100_000)).join()).toContain('nested too deeply');
  });
});

describe('a common mistake gets one message with a fix', () => {
  const EDGE = 'domain: edge\ndescriptors:\n  - key: host\n';
  test.each([
    ['a wildcard without quotes', `${EDGE}    value: *.example.com\n`, 'put it in quotes'],
    ['a star without quotes', `${EDGE}    value: *\n`, 'must be in quotes'],
    ['a tab', `${EDGE}\tvalue: a\n\tvalue: b\n`, 'tabs are not allowed in indentation'],
    ['a Markdown fence', `\`\`\`yaml\n${EDGE}\`\`\`\n`, 'a Markdown fence'],
    ['a merge conflict', `<<<<<<< HEAD\n${EDGE}=======\n${EDGE}>>>>>>> b\n`, 'a merge conflict'],
    ['curly quotes', `${EDGE}    value: \u201ca\u201d\n`, 'curly quote'],
  ])('%s', (_name, text, advice) => {
    expect(listProblems(text)).toEqual([expect.stringContaining(advice)]);
  });
});
