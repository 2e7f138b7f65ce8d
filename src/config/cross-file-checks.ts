/**
 * Finds conflicts between limits files.
 *
 * By default, two files conflict if they declare the same domain. Both get an error, and the domain keeps its active
 * rules. If it has none yet, Weir loads the first file that has no other error.
 *
 * With MERGE_DOMAIN_CONFIG, files may share a domain. They conflict if they repeat a descriptor, disagree on `charge`
 * or `customer_key`, or use one key both for a descriptor and in `starts_on`. The later file gets the
 * error.
 */
import { listCompositeKeys } from './descriptors/matchers.ts';
import { MergedStartKeys } from './descriptors/starts-on.ts';
import type { ChargeMode, ParsedLimits } from './parsed-limits.ts';
import type { Position, Problem } from './problem.ts';

export interface DomainDeclaration {
  readonly file: string;
  readonly domain: string;
  /** Parses the file on demand and caches the result. Null if the file is unreadable. */
  readonly parse: (() => ParsedLimits) | null;
}

const FILES_IN_MESSAGE_MAX = 3;
const NO_POSITION: Position = { line: 0, column: 0 };

/** Returns the problems by file name. Earlier declarations take precedence over later ones. */
export function findCrossFileProblems(
  declarations: readonly DomainDeclaration[],
  merge: boolean,
): ReadonlyMap<string, readonly Problem[]> {
  const problemsByFile = new Map<string, readonly Problem[]>();
  for (const [domain, group] of Map.groupBy(declarations, (declared) => declared.domain)) {
    if (group.length < 2) continue;
    if (merge) checkMergedFiles(group, problemsByFile);
    else {
      for (const declaration of group) {
        problemsByFile.set(declaration.file, [
          ...(problemsByFile.get(declaration.file) ?? []),
          createDuplicateDomainProblem(declaration, domain, group),
        ]);
      }
    }
  }
  return problemsByFile;
}

function createDuplicateDomainProblem(
  declaration: DomainDeclaration,
  domain: string,
  group: readonly DomainDeclaration[],
): Problem {
  const duplicate = `duplicate domain '${domain}' in config file`;
  const others = group.filter((other) => other !== declaration).map(({ file }) => file);
  const suffix =
    others.length > FILES_IN_MESSAGE_MAX ? ` and ${others.length - FILES_IN_MESSAGE_MAX} more` : '';
  const message =
    `${duplicate}: also defined in ${others.slice(0, FILES_IN_MESSAGE_MAX).join(', ')}${suffix}. Remove one file, or merge them with ` +
    'MERGE_DOMAIN_CONFIG=true. Until then, Weir keeps the active rules, or uses only the first valid file at startup';
  // `reference` is the envoyproxy/ratelimit message. That project reports only the later file, so the first gets none.
  const reference = declaration === group[0] ? '' : duplicate;
  const position = declaration.parse?.().domainPosition ?? NO_POSITION;
  return createConflictProblem(declaration.file, position, { path: 'domain', message, reference });
}

/** Compares only top-level descriptors, because nested ones conflict only if their parents do. */
function checkMergedFiles(
  group: readonly DomainDeclaration[],
  problemsByFile: Map<string, readonly Problem[]>,
): void {
  const fileByCompositeKey = new Map<string, string>();
  const startKeys = new MergedStartKeys();
  let firstCharge: ChargeSetting | null = null;
  let firstCustomerKey: { readonly file: string; readonly key: string } | null = null;
  for (const { file, domain, parse } of group) {
    if (parse === null) continue;
    const { config, topLevelPositions, charge, domainPosition } = parse();
    const problems: Problem[] = [];
    const conflictingKey = startKeys.addOrFindConflict(config?.descriptors ?? []);
    if (conflictingKey !== undefined)
      problems.push(createStartsOnProblem(file, domainPosition, conflictingKey));
    if (charge !== null) {
      firstCharge ??= { file, mode: charge.mode };
      if (firstCharge.mode !== charge.mode)
        problems.push(createChargeProblem(file, charge.position, firstCharge));
    }
    if (config?.customerKey !== undefined) {
      firstCustomerKey ??= { file, key: config.customerKey };
      const message = `customer_key must be the same in all files of a domain: ${firstCustomerKey.file} sets '${firstCustomerKey.key}'`;
      const details = { path: 'customer_key', message, reference: message };
      if (firstCustomerKey.key !== config.customerKey)
        problems.push(createConflictProblem(file, domainPosition, details));
    }
    const topLevel = config?.descriptors.filter((descriptor) => descriptor.depth === 0) ?? [];
    for (const [index, descriptor] of topLevel.entries()) {
      const compositeKeys = listCompositeKeys(descriptor);
      const duplicateKey = compositeKeys.find(
        (compositeKey) => (fileByCompositeKey.get(compositeKey) ?? file) !== file,
      );
      if (duplicateKey === undefined) {
        for (const compositeKey of compositeKeys) fileByCompositeKey.set(compositeKey, file);
        continue;
      }
      const owner = fileByCompositeKey.get(duplicateKey);
      const reference = `duplicate descriptor composite key '${domain}.${duplicateKey}'`;
      const message = `${reference}: already defined in ${owner}`;
      const path = `descriptors[${index}]`;
      problems.push(
        createConflictProblem(file, topLevelPositions[index] as Position, {
          path,
          message,
          reference,
        }),
      );
    }
    if (problems.length > 0) problemsByFile.set(file, problems);
  }
}

function createStartsOnProblem(file: string, position: Position, key: string): Problem {
  const message = `'${key}' is used by starts_on in one file and as a descriptor key in another: rename one of them`;
  return createConflictProblem(file, position, {
    path: 'descriptors',
    message,
    reference: message,
  });
}

interface ChargeSetting {
  readonly file: string;
  readonly mode: ChargeMode;
}

function createChargeProblem(
  file: string,
  position: Position,
  firstCharge: ChargeSetting,
): Problem {
  const message = `charge must be the same in all files of a domain: ${firstCharge.file} sets ${firstCharge.mode}`;
  return createConflictProblem(file, position, { path: 'charge', message, reference: message });
}

function createConflictProblem(
  file: string,
  position: Position,
  details: { readonly path: string; readonly message: string; readonly reference: string },
): Problem {
  return { file, ...position, ...details, severity: 'error', stage: 'rules' };
}
