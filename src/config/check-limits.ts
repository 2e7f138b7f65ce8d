/**
 * Validates all files of a limits directory. Valid files that have not changed are not parsed again, unless a
 * cross-file check needs them.
 */
import type { Unit } from '../core/rules/unit.ts';
import { type DomainDeclaration, findCrossFileProblems } from './cross-file-checks.ts';
import { fingerprint } from './files/fingerprint.ts';
import { createIgnoredWarning, stripBackupSuffix } from './files/limits-directory.ts';
import type { LimitsFile } from './files/read-limits-file.ts';
import { parseLimits } from './parse-limits.ts';
import type { ParsedLimits } from './parsed-limits.ts';
import { createFileProblem, isError, type Problem } from './problem.ts';
import { findDomains, findSuspectedDomains } from './yaml/find-domains.ts';

/** The last valid version of a file. */
export interface KnownFile {
  readonly fingerprint: string;
  readonly domain: string;
  /** Whether the file's domain has any rules. */
  readonly hasRules?: boolean;
  /** The UTF-8 text, in memory shared between the main and parser threads. Set only with MERGE_DOMAIN_CONFIG. */
  readonly text?: Uint8Array;
}

export interface FileOutcome {
  readonly file: string;
  /** A hash of the file's text. Empty if the file is unreadable or ignored. */
  readonly fingerprint: string;
  /** The domains that the file declares: one if it is valid, otherwise any number. */
  readonly domains: readonly string[];
  /** If the file is invalid and declares no domain: its likely domains, or ANY_DOMAIN if it could define any. */
  readonly suspectedDomains: readonly string[];
  readonly isValid: boolean;
  /** The text of a valid file that will be merged. See {@link KnownFile.text}. */
  readonly text?: Uint8Array;
  /** With MERGE_DOMAIN_CONFIG: the last valid version, which is used while the file is invalid. */
  readonly fallback?: KnownFile;
  /**
   * If otherwise valid files declare the same domain, all are invalid, and the first one has this flag. Weir still
   * loads that file if the domain has no rules yet.
   */
  readonly isFirstDuplicate?: true;
  /** The order matches envoyproxy/ratelimit. An unchanged file lists only its conflicts with other files. */
  readonly problems: readonly Problem[];
}

export class CheckedLimits {
  /** Sorted by file name. */
  readonly outcomes: readonly FileOutcome[];
  readonly #texts = new Map<string, string>();
  readonly #parsed = new Map<string, ParsedLimits>();
  readonly #calendarUnits: readonly Unit[];

  constructor(
    files: readonly LimitsFile[],
    merge: boolean,
    known: ReadonlyMap<string, KnownFile> = new Map(),
    calendarUnits: readonly Unit[] = [],
  ) {
    this.#calendarUnits = calendarUnits;
    const fileOutcomes = files.map((input): FileOutcome => {
      const { file } = input;
      if ('text' in input) return this.#checkFile(file, input.text, known.get(file));
      const { problem, partialText } = input;
      const isValid = !isError(problem);
      const guess = isValid ? NO_DOMAINS : guessDomains(partialText, null, false);
      return { file, fingerprint: '', ...guess, isValid, problems: [problem] };
    });
    const effective = ignoreBackups(fileOutcomes);
    this.outcomes = merge ? this.#checkMerged(effective, known) : this.#checkUnmerged(effective);
  }

  #checkUnmerged(fileOutcomes: readonly FileOutcome[]): FileOutcome[] {
    const conflicts = findCrossFileProblems(this.#listDeclarations(fileOutcomes), false);
    const seenDomains = new Set<string>();
    return fileOutcomes.map((outcome) => {
      const problems = conflicts.get(outcome.file);
      if (problems === undefined) return outcome;
      const [domain = ''] = outcome.domains;
      const isFirstDuplicate = outcome.isValid && !seenDomains.has(domain);
      if (isFirstDuplicate) seenDomains.add(domain);
      return { ...markInvalid(outcome, problems), ...(isFirstDuplicate && { isFirstDuplicate }) };
    });
  }

  /**
   * If two files conflict, the changed file gets the error and reverts to its last valid text. That text may conflict
   * too, so the check repeats. The loop ends because each pass reverts at least one file.
   */
  #checkMerged(
    fileOutcomes: readonly FileOutcome[],
    known: ReadonlyMap<string, KnownFile>,
  ): FileOutcome[] {
    let outcomes = fileOutcomes.map((candidate) =>
      candidate.isValid
        ? this.#withText(candidate, known)
        : this.#revertToLastValid(candidate, known),
    );
    while (true) {
      const effective = outcomes.filter(
        ({ isValid, fallback }) => isValid || fallback !== undefined,
      );
      const isUnchanged = ({ file, fingerprint: hash, fallback }: FileOutcome): boolean =>
        fallback !== undefined || known.get(file)?.fingerprint === hash;
      const unchanged = effective.filter(isUnchanged);
      const changed = effective.filter((candidate) => !isUnchanged(candidate));
      const conflicts = findCrossFileProblems(
        this.#listDeclarations([...unchanged, ...changed]),
        true,
      );
      if (conflicts.size === 0) return outcomes;
      outcomes = outcomes.map((candidate) => {
        const problems = conflicts.get(candidate.file);
        return problems === undefined
          ? candidate
          : this.#revertToLastValid(markInvalid(candidate, problems), known);
      });
    }
  }

  #withText(outcome: FileOutcome, known: ReadonlyMap<string, KnownFile>): FileOutcome {
    const { file, fingerprint: hash } = outcome;
    const text = this.#texts.get(file);
    if (text === undefined) return outcome;
    const previous = known.get(file);
    const shared = previous?.fingerprint === hash ? previous.text : undefined;
    return { ...outcome, text: shared ?? toSharedBytes(text) };
  }

  #revertToLastValid(outcome: FileOutcome, known: ReadonlyMap<string, KnownFile>): FileOutcome {
    const { file } = outcome;
    const fallback = known.get(file);
    if (fallback?.text === undefined) return outcome;
    this.#texts.set(file, Buffer.from(fallback.text).toString());
    this.#parsed.delete(file);
    return { ...outcome, fallback };
  }

  /** Parses the file's text, or its last valid text if the file was reverted. The file must have been readable. */
  parse(file: string): ParsedLimits {
    return this.#parsed.getOrInsertComputed(file, () =>
      parseLimits(file, this.#texts.get(file) as string, this.#calendarUnits),
    );
  }

  getText(file: string): string {
    return this.#texts.get(file) as string;
  }

  #checkFile(file: string, text: string, known: KnownFile | undefined): FileOutcome {
    this.#texts.set(file, text);
    const hash = fingerprint(text);
    if (known?.fingerprint === hash) {
      const { domain } = known;
      return {
        file,
        fingerprint: hash,
        domains: [domain],
        suspectedDomains: [],
        isValid: true,
        problems: [],
      };
    }
    const { domain, problems: found, isYaml, config } = this.parse(file);
    const isImplicitlyEmpty = config?.descriptors.length === 0 && !EXPLICIT_EMPTY_LIST.test(text);
    const isTruncated = isImplicitlyEmpty && known !== undefined && hadDescriptors(known);
    const problems = isTruncated ? [createFileProblem(file, TRUNCATED_ERROR)] : found;
    const isValid = !problems.some(isError);
    const guess =
      isValid && domain !== null
        ? { domains: [domain], suspectedDomains: [] }
        : guessDomains(text, domain, isYaml);
    return { file, fingerprint: hash, ...guess, isValid, problems };
  }

  #listDeclarations(outcomes: readonly FileOutcome[]): DomainDeclaration[] {
    return outcomes.flatMap(({ file, domains, fallback }) => {
      // An unreadable file has no text to parse.
      const parse = this.#texts.has(file) ? () => this.parse(file) : null;
      const declared = fallback === undefined ? domains : [fallback.domain];
      return declared.map((domain) => ({ file, domain, parse }));
    });
  }
}

/** Ignores backup copies whose originals exist. Such copies appear while a file is being edited. */
function ignoreBackups(outcomes: readonly FileOutcome[]): FileOutcome[] {
  const byFile = new Map(outcomes.map((outcome) => [outcome.file, outcome]));
  return outcomes.map((outcome) => {
    const { file, domains } = outcome;
    const original = byFile.get(stripBackupSuffix(file) ?? '');
    const isCopy =
      original !== undefined && domains.every((domain) => original.domains.includes(domain));
    if (!isCopy) return outcome;
    const problems = [createIgnoredWarning(file, `it looks like a backup of ${original.file}`)];
    return { file, fingerprint: '', ...NO_DOMAINS, isValid: true, problems };
  });
}

function markInvalid(outcome: FileOutcome, errors: readonly Problem[]): FileOutcome {
  return { ...outcome, isValid: false, problems: [...errors, ...outcome.problems] };
}

export function toSharedBytes(text: string): Uint8Array {
  const bytes = Buffer.from(text);
  const shared = new Uint8Array(new SharedArrayBuffer(bytes.length));
  shared.set(bytes);
  return shared;
}

/** Matches `descriptors: []`, which shows that an empty list is intentional. */
const EXPLICIT_EMPTY_LIST = /descriptors["']?\s*:\s*\[\s*\]/;
const TRUNCATED_ERROR =
  "the file no longer has any descriptors and may be truncated, so the previous rules stay active. To remove all rules, write 'descriptors: []'";

type DomainGuess = Pick<FileOutcome, 'domains' | 'suspectedDomains'>;

const NO_DOMAINS: DomainGuess = { domains: [], suspectedDomains: [] };

/** Guesses the domains of an invalid file. `domain` is what the parser found. */
function guessDomains(text: string, domain: string | null, isYaml: boolean): DomainGuess {
  const { claimed } = findDomains(text);
  const domains = [...new Set(domain === null ? claimed : [domain, ...claimed])];
  return {
    domains,
    suspectedDomains: domains.length > 0 ? [] : findSuspectedDomains(text, isYaml),
  };
}

/**
 * Whether the file's last valid version had descriptors. `hasRules` covers all files of a domain, so a merged file is
 * searched for `key`, which every descriptor has.
 */
function hadDescriptors({ text, hasRules }: KnownFile): boolean {
  return text === undefined ? hasRules === true : Buffer.from(text).includes('key');
}
