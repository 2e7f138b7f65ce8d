/**
 * Converts one xDS resource into the equivalent of a parsed limits file. A top-level descriptor that contains an error
 * is replaced by its previous version, or omitted.
 */
import { create, fromBinary } from '@bufbuild/protobuf';
import { type Any, anyIs } from '@bufbuild/protobuf/wkt';
import { LineCounter } from 'yaml';
import type { DescriptorConfig } from '../core/rules/limits-file.ts';
import {
  type RateLimitConfig,
  RateLimitConfigSchema,
  type RateLimitDescriptor,
  type RateLimitPolicy,
  RateLimitUnit,
} from '../gen/ratelimit/config/ratelimit/v3/rls_conf_pb.ts';
import { DescriptorReader } from './descriptors/descriptor-reader.ts';
import {
  formatDescriptorName,
  mergeSiblings,
  toCompositeKey,
} from './descriptors/merge-siblings.ts';
import type { ParsedLimits } from './parsed-limits.ts';
import { createFileProblem, type Position, PROBLEMS_MAX, type Problem } from './problem.ts';
import { ProblemList } from './problem-list.ts';
import { DESCRIPTOR_DEPTH_MAX } from './size-limits.ts';
import type { TreeMap } from './yaml/tree.ts';

/** Problems in an xDS resource have no line numbers. */
const NO_POSITION: Position = { line: 0, column: 0 };
const NO_OFFSET_LOCATOR = { findOffset: () => 0 };
/** Deeper than the deepest rule that Envoy Gateway can generate, so that such a rule fails alone instead of its domain. */
const DECODING_DEPTH_MAX = 1200;

/** Returns undefined for another type of resource, and throws if the resource is malformed. */
export function unpackResource(packed: Any): RateLimitConfig | undefined {
  if (!anyIs(packed, RateLimitConfigSchema)) return undefined;
  return fromBinary(RateLimitConfigSchema, packed.value, { recursionLimit: DECODING_DEPTH_MAX });
}

export interface ParsedResource {
  readonly parsed: ParsedLimits;
  /** The resource with its invalid descriptors replaced or omitted. */
  readonly config: RateLimitConfig;
}

/** `previous` holds the domain's active top-level descriptors. */
export function readResource(
  { name, domain, descriptors }: RateLimitConfig,
  previous: readonly RateLimitDescriptor[],
): ParsedResource {
  const previousByKey = new Map(
    previous.map((descriptor) => [toCompositeKey(descriptor), descriptor]),
  );
  const problems: Problem[] = [];
  const activeDescriptors: RateLimitDescriptor[] = [];
  const configs: DescriptorConfig[] = [];
  const merged = mergeSiblings(descriptors, (path, message) =>
    problems.push(createWarning(name, path, message)),
  );
  for (const descriptor of merged) {
    const result = readTopLevelDescriptor(name, domain, descriptor);
    problems.push(...result.problems);
    const previousVersion = previousByKey.get(toCompositeKey(descriptor));
    const active = result.isValid ? descriptor : previousVersion;
    if (active === undefined) continue;
    activeDescriptors.push(active);
    const activeResult = result.isValid ? result : readTopLevelDescriptor(name, domain, active);
    for (const config of activeResult.descriptors) configs.push(config);
  }
  const parsed: ParsedLimits = {
    file: name,
    isYaml: true,
    problems: problems.slice(0, PROBLEMS_MAX),
    domain: domain === '' ? null : domain,
    config: { domain, descriptors: configs, requiredKeys: [] },
    domainPosition: NO_POSITION,
    topLevelPositions: activeDescriptors.map(() => NO_POSITION),
    weirOnlyKeys: [],
    explicitFailureModeIndexes: [],
    charge: null,
  };
  return {
    parsed,
    config: create(RateLimitConfigSchema, { name, domain, descriptors: activeDescriptors }),
  };
}

export function formatAsLimitsFile({ domain, descriptors }: RateLimitConfig): string {
  const lines = descriptors.map(
    (descriptor) => `  - ${JSON.stringify(descriptorToTree(descriptor))}\n`,
  );
  const list = lines.length === 0 ? ' []\n' : `\n${lines.join('')}`;
  return `domain: ${JSON.stringify(domain)}\ndescriptors:${list}`;
}

interface TopLevelResult {
  readonly isValid: boolean;
  readonly problems: readonly Problem[];
  readonly descriptors: readonly DescriptorConfig[];
}

function readTopLevelDescriptor(
  file: string,
  domain: string,
  descriptor: RateLimitDescriptor,
): TopLevelResult {
  const problems = new ProblemList(file, new LineCounter());
  const reader = new DescriptorReader(NO_OFFSET_LOCATOR, problems, [], null);
  reader.readList([descriptorToTree(descriptor)], `${domain}.`);
  const { descriptors } = reader;
  const found = problems.problems.map((problem) => ({
    ...problem,
    ...NO_POSITION,
    path: toNamedPath(problem.path, descriptor),
  }));
  if (descriptors.some(({ depth }) => depth >= DESCRIPTOR_DEPTH_MAX)) {
    const reason = `descriptors are nested deeper than ${DESCRIPTOR_DEPTH_MAX} levels`;
    found.push({ ...createFileProblem(file, reason), path: formatDescriptorName(descriptor) });
    return { isValid: false, problems: found, descriptors };
  }
  return { isValid: !problems.hasErrors, problems: found, descriptors };
}

/**
 * Replaces the list indexes in a problem's path with descriptor names. An index can change with every response, so only
 * a name lets the operator find the rule.
 */
function toNamedPath(path: string, root: RateLimitDescriptor): string {
  let list: readonly RateLimitDescriptor[] = [root];
  return path.replaceAll(/descriptors\[(\d+)\]/g, (_match, index: string) => {
    const descriptor = list[Number(index)] as RateLimitDescriptor;
    list = descriptor.descriptors;
    return formatDescriptorName(descriptor);
  });
}

function createWarning(file: string, path: string, message: string): Problem {
  const reference = message;
  return { file, ...NO_POSITION, path, message, reference, severity: 'warning', stage: 'rules' };
}

function descriptorToTree(descriptor: RateLimitDescriptor): TreeMap {
  const { key, value, rateLimit, descriptors, metadata } = descriptor;
  return {
    key,
    value,
    shadow_mode: descriptor.shadowMode,
    detailed_metric: descriptor.detailedMetric,
    quota_mode: descriptor.quotaMode,
    descriptors: descriptors.map(descriptorToTree),
    ...(rateLimit === undefined ? {} : { rate_limit: limitToTree(rateLimit) }),
    ...(metadata === undefined ? {} : { metadata }),
  };
}

function limitToTree({
  unit,
  requestsPerUnit,
  unlimited,
  name,
  replaces,
}: RateLimitPolicy): TreeMap {
  return {
    unit: formatUnit(unit, unlimited),
    requests_per_unit: requestsPerUnit,
    unlimited,
    name,
    replaces: replaces.map((replace) => ({ name: replace.name })),
  };
}

/** UNKNOWN is protobuf's unset value, which is valid only for an unlimited rule. */
function formatUnit(unit: RateLimitUnit, unlimited: boolean): string {
  if (unlimited && unit === RateLimitUnit.UNKNOWN) return '';
  const name = Object.entries(RateLimitUnit).find(([, number]) => number === unit)?.[0];
  return name ?? String(unit);
}
