/**
 * Decides what a load of the limits files does to each domain. A domain is rebuilt or kept as a whole. With
 * MERGE_DOMAIN_CONFIG, each invalid file instead falls back to its last valid text, if any.
 *
 * A domain whose files are all valid is rebuilt if any of them has changed.
 *
 * An invalid file affects both the domain it last provided and the domain it now names. Those domains keep their last
 * valid rules until the file is fixed or deleted.
 *
 * A domain is broken if it never had rules and all files that name it, or seem to belong to it, are invalid.
 * LIMITS_FAILURE_MODE then applies. If an invalid file could belong to any domain, the placeholder ANY_DOMAIN is marked
 * as broken.
 *
 * A domain that no file names or affects is removed.
 */
import { ANY_DOMAIN } from '../../core/rules/rule-set.ts';
import type { FileOutcome, KnownFile } from '../check-limits.ts';

/** A file that a domain was compiled from. */
export interface SourceFile {
  readonly file: string;
  readonly fingerprint: string;
  /** See {@link KnownFile.text}. */
  readonly text?: Uint8Array;
}

export interface ReloadPlan {
  /** Domains to compile, with their files in order. */
  readonly build: ReadonlyMap<string, readonly SourceFile[]>;
  readonly unchanged: ReadonlySet<string>;
  /** Domains that keep their last valid rules because a file has errors. */
  readonly kept: ReadonlySet<string>;
  /** Domains that have rules, although at least one of their files is invalid and its latest edits are not applied. */
  readonly degraded: ReadonlySet<string>;
  readonly broken: ReadonlySet<string>;
}

/** The files that declare one domain. */
interface DomainFiles {
  readonly valid: SourceFile[];
  /**
   * Without MERGE_DOMAIN_CONFIG: the first of several files that declare the domain. That file is used only if the
   * domain has no other rules.
   */
  firstDuplicate: SourceFile | null;
  hasInvalid: boolean;
}

/** `active` holds the source files of every compiled domain. */
export function planReload(
  active: ReadonlyMap<string, readonly SourceFile[]>,
  outcomes: readonly FileOutcome[],
  merge: boolean,
): ReloadPlan {
  const plan = {
    build: new Map<string, readonly SourceFile[]>(),
    unchanged: new Set<string>(),
    kept: new Set<string>(),
    degraded: new Set<string>(),
    broken: new Set<string>(),
  };
  const invalidFiles = new Set(outcomes.filter(({ isValid }) => !isValid).map(({ file }) => file));
  const filesByDomain = groupFilesByDomain(active, outcomes, invalidFiles);
  for (const [domain, domainFiles] of filesByDomain) {
    const sources = active.get(domain);
    const isRetained = !merge && sources?.some(({ file }) => invalidFiles.has(file)) === true;
    const action = chooseAction(domainFiles, sources, isRetained);
    if (action === 'build') plan.build.set(domain, selectSources(domainFiles));
    else if (action !== 'removed') plan[action].add(domain);
    const hasRules = action === 'unchanged' || action === 'build';
    if (domainFiles.hasInvalid && hasRules && (merge || domainFiles.firstDuplicate !== null))
      plan.degraded.add(domain);
  }
  if (hasUnknownBrokenDomain(active, outcomes)) plan.broken.add(ANY_DOMAIN);
  return plan;
}

/** `isRetained` means that all of the domain's active rules came from a file that is now invalid. */
function chooseAction(
  domainFiles: DomainFiles,
  sources: readonly SourceFile[] | undefined,
  isRetained: boolean,
): 'kept' | 'broken' | 'unchanged' | 'build' | 'removed' {
  const { valid, hasInvalid } = domainFiles;
  if (sources !== undefined && hasInvalid && (isRetained || valid.length === 0)) return 'kept';
  if (selectSources(domainFiles).length === 0) return hasInvalid ? 'broken' : 'removed';
  return sources !== undefined && areSameSources(sources, valid) ? 'unchanged' : 'build';
}

function selectSources({ valid, firstDuplicate }: DomainFiles): readonly SourceFile[] {
  return valid.length === 0 && firstDuplicate !== null ? [firstDuplicate] : valid;
}

/** Whether some invalid file could belong to any domain and is not the source of any active rules. */
function hasUnknownBrokenDomain(
  active: ReadonlyMap<string, readonly SourceFile[]>,
  outcomes: readonly FileOutcome[],
): boolean {
  const unattributed = outcomes.filter(({ suspectedDomains }) =>
    suspectedDomains.includes(ANY_DOMAIN),
  );
  if (unattributed.length === 0) return false;
  const activeFiles = new Set([...active.values()].flat().map(({ file }) => file));
  return unattributed.some(({ file }) => !activeFiles.has(file));
}

function groupFilesByDomain(
  active: ReadonlyMap<string, readonly SourceFile[]>,
  outcomes: readonly FileOutcome[],
  invalidFiles: ReadonlySet<string>,
): ReadonlyMap<string, DomainFiles> {
  const filesByDomain = new Map<string, DomainFiles>();
  const getFiles = (domain: string): DomainFiles => {
    const domainFiles = filesByDomain.get(domain) ?? {
      valid: [],
      firstDuplicate: null,
      hasInvalid: false,
    };
    filesByDomain.set(domain, domainFiles);
    return domainFiles;
  };
  for (const [domain, sources] of active) {
    if (sources.some(({ file }) => invalidFiles.has(file))) getFiles(domain).hasInvalid = true;
  }
  for (const outcome of outcomes) {
    const { file, domains, isValid, fallback, isFirstDuplicate } = outcome;
    const source = toSource(file, outcome);
    if (fallback !== undefined) getFiles(fallback.domain).valid.push(toSource(file, fallback));
    for (const domain of domains) {
      const domainFiles = getFiles(domain);
      if (isValid) domainFiles.valid.push(source);
      else domainFiles.hasInvalid = true;
      if (isFirstDuplicate) domainFiles.firstDuplicate = source;
    }
  }
  for (const domain of outcomes.flatMap(({ suspectedDomains }) => suspectedDomains)) {
    const hasValid = (filesByDomain.get(domain)?.valid.length ?? 0) > 0;
    if (domain !== ANY_DOMAIN && !hasValid) getFiles(domain).hasInvalid = true;
  }
  return filesByDomain;
}

function toSource(
  file: string,
  { fingerprint, text }: Pick<KnownFile, 'fingerprint' | 'text'>,
): SourceFile {
  return { file, fingerprint, ...(text !== undefined && { text }) };
}

function areSameSources(a: readonly SourceFile[], b: readonly SourceFile[]): boolean {
  return (
    a.length === b.length &&
    a.every(({ file, fingerprint }, index) => {
      const other = b[index] as SourceFile;
      return file === other.file && fingerprint === other.fingerprint;
    })
  );
}
