/** Rules that apply to one file at a time. oxlint limits the length of files and functions. */
import { type SourceFile, stripCommentsAndLiterals } from './source-file.ts';

export interface FileRule {
  /** The test title. */
  readonly name: string;
  readonly appliesTo: (path: string) => boolean;
  readonly findViolations: (file: SourceFile) => readonly string[];
}

const VAGUE_WORD =
  /(?<![a-z])(?:managers?|helpers?|utils?|utility|utilities|common|misc)(?![a-z])/g;

const FILES_THAT_CLONE_OBJECTS = ['src/admin/live/customer-summary.ts', 'src/runtime/v8-flags.ts'];

const hasPrefix = (path: string, ...prefixes: readonly string[]): boolean =>
  prefixes.some((prefix) => path.startsWith(prefix));

export const FILE_RULES: readonly FileRule[] = [
  {
    name: 'core, Raft and the ledger use no clock, timer, randomness, console or Node.js global',
    appliesTo: (path) =>
      hasPrefix(
        path,
        'src/core/',
        'src/quota/raft/',
        'src/quota/ledger/',
        'src/quota/prepaid/hot-key-sketch.ts',
      ),
    findViolations: forbid(
      /(?<![.#\w])(?:Date|Math\.random|performance|setTimeout|setInterval|setImmediate|queueMicrotask|console|process|crypto|fetch|Buffer|globalThis|require)\b(?!\??:)/g,
    ),
  },
  {
    name: 'only the CLI and telemetry write to the console',
    appliesTo: (path) =>
      hasPrefix(path, 'src/telemetry/events/') ||
      (hasPrefix(path, 'src/') && !hasPrefix(path, 'src/cli/', 'src/telemetry/')),
    findViolations: forbid(/(?<![.#\w])console\.\w+/g),
  },
  {
    name: 'only settings, main.ts and the CLI read the environment',
    appliesTo: (path) =>
      hasPrefix(path, 'src/') && !hasPrefix(path, 'src/settings/', 'src/cli/', 'src/main.ts'),
    findViolations: forbid(/(?<![.#\w])process\s*\.\s*env\b/g),
  },
  {
    name: 'handlers leave writing to admin/changes',
    appliesTo: (path) => hasPrefix(path, 'src/admin/api/'),
    findViolations: forbid(/\b(?:writers|requireWritableStore)\b/g),
  },
  {
    // Node returns the string itself, so a slice would keep its whole source alive.
    name: 'src copies text with copyText, not with structuredClone',
    appliesTo: (path) => hasPrefix(path, 'src/') && !FILES_THAT_CLONE_OBJECTS.includes(path),
    findViolations: forbid(/\bstructuredClone\b/g),
  },
  {
    name: 'modules have no default export',
    appliesTo: () => true,
    findViolations: forbid(/\bexport\s+default\b|\bexport\s*\{[^}]*\bas\s+default\b/g),
  },
  {
    name: 'file and folder names are specific',
    appliesTo: () => true,
    findViolations: ({ path }) => path.match(VAGUE_WORD) ?? [],
  },
  {
    name: 'type names have no I prefix or Impl suffix',
    appliesTo: () => true,
    findViolations: forbid(/\binterface I[A-Z][a-z]\w*|\bclass \w+Impl\b/g),
  },
  {
    name: 'src has no TODO markers',
    appliesTo: (path) => hasPrefix(path, 'src/'),
    findViolations: ({ text }) => text.match(/\b(?:TODO|FIXME|XXX)\b/g) ?? [],
  },
  {
    name: 'no test is focused or skipped, and no module is mocked',
    appliesTo: (path) => hasPrefix(path, 'test/'),
    findViolations: forbid(
      /\b(?:describe|test|it)\.(?:only|skip|todo|fails)\b|\bx(?:it|describe|test)\(|\bvi\.(?:do)?[mM]ock\(/g,
    ),
  },
];

/** Only files whose raw text matches are parsed. */
function forbid(pattern: RegExp): FileRule['findViolations'] {
  return (file) =>
    (file.text.match(pattern) && stripCommentsAndLiterals(file).match(pattern)) ?? [];
}
