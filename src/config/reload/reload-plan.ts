/**
 * Decides what a load of the limits files does to each domain.
 *
 * If all of a domain's files are valid, the domain is rebuilt when one changes. A domain without files is removed.
 *
 * An invalid file affects two domains, which can differ: the one it declared when it was last valid, and the one it
 * declares now. Both keep their last valid rules until the file is fixed or deleted. With MERGE_DOMAIN_CONFIG, only the
 * invalid file reverts to its last valid text, and the other files are still loaded.
 *
 * A domain is broken if it has only invalid files and no earlier rules. LIMITS_FAILURE_MODE then applies. If an invalid
 * file's domain cannot be guessed, the placeholder ANY_DOMAIN is marked as broken.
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
  /** Domains in `build` or `unchanged` that also have an invalid file, whose edits are not applied. */
  readonly degraded: ReadonlySet<string>;
  readonly broken: ReadonlySet<string>;
}

/** The files that declare one domain. */
interface DomainFiles {
  readonly valid: SourceFile[];
  /** Without MERGE_DOMAIN_CONFIG: the first of several conflicting files. Used only if the domain has no rules yet. */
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
    const isSourceInvalid = !merge && sources?.some(({ file }) => invalidFiles.has(file)) === true;
    const action = chooseAction(domainFiles, sources, isSourceInvalid);
    if (action === 'build') plan.build.set(domain, selectSources(domainFiles));
    else if (action !== 'removed') plan[action].add(domain);
    const hasRules = action === 'unchanged' || action === 'build';
    if (domainFiles.hasInvalid && hasRules && (merge || domainFiles.firstDuplicate !== null))
      plan.degraded.add(domain);
  }
  if (hasUnknownBrokenDomain(active, outcomes)) plan.broken.add(ANY_DOMAIN);
  return plan;
}

/** `isSourceInvalid` means that the domain's active rules came from one file, which is now invalid. */
function chooseAction(
  domainFiles: DomainFiles,
  sources: readonly SourceFile[] | undefined,
  isSourceInvalid: boolean,
): 'kept' | 'broken' | 'unchanged' | 'build' | 'removed' {
  const { valid, hasInvalid } = domainFiles;
  if (sources !== undefined && hasInvalid && (isSourceInvalid || valid.length === 0)) return 'kept';
  if (selectSources(domainFiles).length === 0) return hasInvalid ? 'broken' : 'removed';
  return sources !== undefined && areSameSources(sources, valid) ? 'unchanged' : 'build';
}

function selectSources({ valid, firstDuplicate }: DomainFiles): readonly SourceFile[] {
  return valid.length === 0 && firstDuplicate !== null ? [firstDuplicate] : valid;
}

/** Whether an invalid file has an unknown domain and no earlier version that is still active. */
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
  const getFiles = (domain: string): DomainFiles =>
    filesByDomain.getOrInsertComputed(domain, () => ({
      valid: [],
      firstDuplicate: null,
      hasInvalid: false,
    }));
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
