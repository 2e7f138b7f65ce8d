import { expect, test } from 'vitest';
import { createColorOutput } from '../../../src/cli/output/color.ts';

function createStreams(isTTY: boolean, env: Record<string, string> = {}) {
  const written: string[] = [];
  const stream = { isTTY, write: (text: string) => written.push(text) };
  return { written, streams: { stdout: stream, stderr: stream, env } };
}

test.each([
  ['weir: no response', '<31>weir:<0> no response'],
  ['! Redis is unavailable', '<33>! Redis is unavailable<0>'],
  ['     ✓ user', '     <32>✓ user<0>'],
  ['12:00:00.000  over_limit  shop user=ok', '12:00:00.000  <31>over_limit<0>  shop user=ok'],
  ['a.yaml:3:5 descriptors[0] warning: unused', '<33>a.yaml:3:5 descriptors[0] warning:<0> unused'],
  ['a.yaml:3:5 descriptors[0] invalid', '<31>a.yaml:3:5<0> descriptors[0] invalid'],
  ['1 file: 1,200 errors, 1,000 warnings', '1 file: <31>1,200 errors<0>, 1,000 warnings'],
  ['1 file: 0 errors, 1,000 warnings', '1 file: <32>0 errors<0>, 1,000 warnings'],
  ['1 file, 2 rules: 10 errors, 0 warnings', '1 file, 2 rules: <31>10 errors<0>, 0 warnings'],
  ['REPLICA  RULE SET  REQUESTS/S', '<1>REPLICA  RULE SET  REQUESTS/S<0>'],
  ['user=ann: 5/day', 'user=ann: 5/day'],
])('colors %s', (line, expected) => {
  const { written, streams } = createStreams(true);
  createColorOutput(streams, ['status']).print?.(line);
  expect(written).toEqual([`${expected.replace(/<(\d+)>/g, '\x1b[$1m')}\n`]);
});

test.each([
  [false, {}, 'status', []],
  [true, { NO_COLOR: '1' }, 'status', []],
  [true, { TERM: 'dumb' }, 'status', []],
  [true, { NO_COLOR: '' }, 'status', ['print', 'printError']],
  [true, {}, 'status --json', ['printError']],
  [true, {}, 'usage shop --format csv', ['printError']],
])('with terminal=%s and %j, `%s` colors %j', (isTTY, env, command, expected) => {
  const { streams } = createStreams(isTTY, env);
  expect(Object.keys(createColorOutput(streams, command.split(' ')))).toEqual(expected);
});
