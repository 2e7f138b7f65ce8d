import { type CommandSpec, defineCommand, formatFlag } from '../command.ts';
import { ExitCode } from '../errors.ts';
import { printLines } from '../output/output.ts';

/** `getCommands` is a function because this command is itself in the command table, which does not exist yet. */
export function createCompletionCommand(getCommands: () => readonly CommandSpec[]): CommandSpec {
  return defineCommand({
    name: 'completion',
    summary: 'Print a shell completion script',
    details:
      'To enable completion in bash, run `source <(weir completion bash)`. To complete domain names, the script queries the replica at WEIR_SERVER or the local ADMIN_PORT.',
    arguments: { shell: { help: 'target shell', choices: ['bash', 'zsh', 'fish'] } },
    exitCodes: { 0: 'the script was printed' },
    run({ shell }, { output }) {
      const candidates = listCandidates(getCommands());
      const domainCommands = getCommands()
        .filter(takesDomain)
        .map(({ name }) => name);
      if (shell === 'zsh') output.print('autoload -U +X bashcompinit && bashcompinit');
      printLines((shell === 'fish' ? formatFish : formatBash)(candidates, domainCommands), output);
      return ExitCode.OK;
    },
  });
}

function takesDomain({ arguments: args = {} }: CommandSpec): boolean {
  return Object.keys(args)[0] === 'domain';
}

/** Maps a command path (empty, `counter` or `counter get`) to the words that can follow it. */
type Candidates = ReadonlyMap<string, readonly string[]>;

function listCandidates(commands: readonly CommandSpec[]): Candidates {
  const candidates = new Map<string, string[]>();
  const add = (path: string, words: readonly string[]): void =>
    void candidates.set(path, [...new Set([...(candidates.get(path) ?? []), ...words])]);
  for (const { name, options = {}, arguments: args = {} } of commands) {
    const [first = '', subcommand] = name.split(' ');
    const choices = Object.values(args).flatMap((argument) => argument.choices ?? []);
    add(name, [...choices, ...Object.keys(options).map(formatFlag)]);
    add('', [first]);
    if (subcommand !== undefined) add(first, [subcommand]);
  }
  return candidates;
}

function formatBash(candidates: Candidates, domainCommands: readonly string[]): string[] {
  // Longer paths come first, because the first matching pattern wins.
  const cases = [...candidates]
    .toSorted(([a], [b]) => b.length - a.length)
    .map(([path, words]) => `    ${path ? `'${path} '*` : "' '"}) words='${words.join(' ')}' ;;`);
  return [
    '_weir() {',
    '  local words=\'\' domain typed="${COMP_WORDS[COMP_CWORD]}"',
    // Domain names are not passed to `compgen -W`, which would expand them as shell code.
    '  case "${COMP_WORDS[*]:1:$((COMP_CWORD - 1))}" in',
    `    ${domainCommands.map((path) => `'${path}'`).join(' | ')})`,
    '      if [[ $typed != -* ]]; then',
    '        COMPREPLY=()',
    '        while IFS= read -r domain; do',
    '          if [[ $domain == "$typed"* ]]; then COMPREPLY+=("$domain"); fi',
    '        done < <(weir domains 2>/dev/null)',
    '        return',
    '      fi ;;',
    '  esac',
    '  case "${COMP_WORDS[*]:1:$((COMP_CWORD - 1))} " in',
    ...cases,
    '  esac',
    '  COMPREPLY=($(compgen -W "$words" -f -- "$typed"))',
    '}',
    'complete -o filenames -F _weir weir',
  ];
}

function formatFish(candidates: Candidates, domainCommands: readonly string[]): string[] {
  return [...candidates].flatMap(([path, words]) => {
    const tests = path.split(' ').map((word) => `__fish_seen_subcommand_from ${word}`);
    const prefix = `complete -c weir -n '${path ? tests.join('; and ') : '__fish_use_subcommand'}'`;
    return [
      ...words.map(
        (word) => `${prefix} ${word.startsWith('--') ? `-l ${word.slice(2)}` : `-a ${word}`}`,
      ),
      ...(domainCommands.includes(path) ? [`${prefix} -a '(weir domains 2>/dev/null)'`] : []),
    ];
  });
}
