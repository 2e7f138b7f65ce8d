/** What a load should do to each domain, according to the manual. It knows nothing about YAML, threads or time. */
import { ANY_DOMAIN } from '../../../src/core/rules/rule-set.ts';
import { withLimit } from '../support.ts';

/** One version of a file. Its only rule has `id` as its limit, and a key that no other version has. */
export interface Content {
  readonly id: number;
  /** ANY_DOMAIN if the text is so broken that it names no domain. */
  readonly domain: string;
  readonly isValid: boolean;
}

/** The keys are file names. */
export type Files = ReadonlyMap<string, Content>;

export interface Prediction {
  /** The files that each domain's rules come from. Kept domains come first, because their versions may be older. */
  readonly active: ReadonlyMap<string, Files>;
  readonly broken: readonly string[];
  readonly hasErrors: boolean;
}

export function formatContent({ id, domain, isValid }: Content): string {
  if (domain === ANY_DOMAIN) return `{ # ${id}`;
  return `${withLimit(domain, id, `k${id}`)}${isValid ? '' : 'unknown_key: 1\n'}`;
}

export function predictLoad(
  before: Prediction['active'],
  files: Files,
  merge: boolean,
): Prediction {
  const sorted = [...files].toSorted(([a], [b]) => (a < b ? -1 : 1));
  const { used, rejected } = merge ? selectMerged(before, sorted) : selectUnmerged(sorted);
  const active = new Map<string, Files>();
  const kept = new Map<string, Files>();
  const broken: string[] = [];
  for (const domain of new Set([...before.keys(), ...sorted.map(([, file]) => file.domain)])) {
    const previous = before.get(domain);
    const lostSource = [...(previous?.keys() ?? [])].some((name) => rejected.has(name));
    const usable = used.filter(([, file]) => file.domain === domain);
    const claims = sorted.filter(([name, file]) => file.domain === domain && rejected.has(name));
    const firstDuplicate = claims.find(([, file]) => file.isValid && !merge);
    if (domain === ANY_DOMAIN) {
      if (claims.some(([name]) => findLastValid(before, name) === undefined)) broken.push(domain);
    } else if (usable.length > 0 && (merge || !lostSource)) active.set(domain, new Map(usable));
    else if (previous !== undefined && (lostSource || claims.length > 0))
      kept.set(domain, previous);
    else if (firstDuplicate !== undefined) active.set(domain, new Map([firstDuplicate]));
    else if (claims.length > 0) broken.push(domain);
  }
  return {
    active: new Map([...kept, ...active]),
    broken: broken.toSorted(),
    hasErrors: rejected.size > 0,
  };
}

type Entry = readonly [name: string, content: Content];

interface Selection {
  readonly used: readonly Entry[];
  /** The names of the files that get an error. */
  readonly rejected: ReadonlySet<string>;
}

/** Files that share a domain all get an error. */
function selectUnmerged(files: readonly Entry[]): Selection {
  const used = files.filter(
    ([name, { domain, isValid }]) =>
      isValid && files.every(([other, file]) => other === name || file.domain !== domain),
  );
  const rejected = files.filter((entry) => !used.includes(entry));
  return { used, rejected: new Set(rejected.map(([name]) => name)) };
}

/** A file with an error contributes its last valid version. A moved file gets an error if it repeats that version's rule. */
function selectMerged(before: Prediction['active'], files: readonly Entry[]): Selection {
  const rejected = new Set(files.filter(([, { isValid }]) => !isValid).map(([name]) => name));
  // The set grows during the iteration.
  for (const name of rejected) {
    const lastValid = findLastValid(before, name);
    for (const [other, file] of files) if (file === lastValid) rejected.add(other);
  }
  const used = files.flatMap(([name, file]): Entry[] => {
    const version = rejected.has(name) ? findLastValid(before, name) : file;
    return version === undefined ? [] : [[name, version]];
  });
  return { used, rejected };
}

function findLastValid(active: Prediction['active'], name: string): Content | undefined {
  return [...active.values()].findLast((files) => files.has(name))?.get(name);
}
