import { execFileSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { weir } from './run-weir.ts';

const script = (shell: string): string => weir(['completion', shell]).printed.join('\n');

/** Completes the last argument, as bash does. */
function complete(...args: string[]): string[] {
  const program = `${script('bash')}
weir() { [ "$1" = domains ] && printf '%s\\n' shop 'sh$(echo expanded)' api; }
COMP_WORDS=(weir "$@"); COMP_CWORD=$#; _weir; printf '%s\\n' "\${COMPREPLY[@]}"`;
  return execFileSync('bash', ['-c', program, 'bash', ...args], { encoding: 'utf8' })
    .trim()
    .split('\n');
}

test('completes commands, subcommands and the options that apply to them', { tags: 'slow' }, () => {
  expect(complete('ex')).toEqual(['explain']);
  expect(complete('counter', 're')).toEqual(['reset']);
  expect(complete('override', 'set', '--sc')).toEqual(['--scale']);
  expect(complete('top', '--ser')).toEqual(['--server']);
  expect(complete('counter', 'credit', 'shop', '--hi')).toEqual(['--hits']);
  expect(complete('counter', 'get', 'shop', '--hi')).toEqual(['']);
  expect(complete('counter', 'get', 'sh')).toEqual(['shop', 'sh$(echo expanded)']);
  expect(complete('top', '')).toContain('api');
  expect(script('fish')).toContain("top' -a '(weir domains");
  expect(script('zsh')).toContain('bashcompinit');
  expect(script('fish')).toContain("__fish_seen_subcommand_from tail' -l over");
});
