/**
 * Validates an xDS response, which has one resource per domain. Each resource is treated as a limits file and gets a
 * `FileOutcome`.
 *
 * A control plane puts many teams' rules into one domain, so an error affects only its own top-level descriptor. That
 * descriptor keeps its previous version, or is omitted if it has none.
 *
 * This runs in the parser thread, because a response can be many megabytes.
 */

import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { anyPack } from '@bufbuild/protobuf/wkt';
import { getErrorMessage } from '../core/error-text.ts';
import { compareText } from '../core/text/compare-text.ts';
import {
  type DiscoveryResponse,
  DiscoveryResponseSchema,
} from '../gen/envoy/service/discovery/v3/ads_pb.ts';
import {
  type RateLimitConfig,
  RateLimitConfigSchema,
} from '../gen/ratelimit/config/ratelimit/v3/rls_conf_pb.ts';
import type { FileOutcome } from './check-limits.ts';
import { type DomainDeclaration, findCrossFileProblems } from './cross-file-checks.ts';
import { fingerprint } from './files/fingerprint.ts';
import type { ParsedLimits } from './parsed-limits.ts';
import { createFileProblem, isError, type Problem } from './problem.ts';
import {
  formatAsLimitsFile,
  type ParsedResource,
  readResource,
  unpackResource,
} from './xds-resource.ts';

export interface XdsJob {
  readonly encodedResponse: Uint8Array;
  /** The active limits, encoded as a response. Null if there are none. */
  readonly previous: Uint8Array | null;
  /**
   * Whether to keep domains that the response omits. A control plane that just started may not know all domains yet.
   */
  readonly keepsMissing: boolean;
}

/** Identifies a response in an ACK or NACK. */
export interface ResponseIdentity {
  readonly version: string;
  readonly nonce: string;
  /** A hash of the resources. It does not depend on their order or on `version`. */
  readonly contentHash: string;
}

export class XdsLimits {
  /** Sorted by resource name. */
  readonly outcomes: readonly FileOutcome[];
  /** The limits that are active after this load, encoded as an xDS response. */
  readonly snapshot: Uint8Array;
  /** The number of domains that the response omits but that stay active because of `keepsMissing`. */
  readonly missingDomainCount: number;
  readonly #resources = new Map<string, ParsedResource>();

  /** Throws if the response cannot be decoded. */
  constructor({ encodedResponse, previous, keepsMissing }: XdsJob, mergesDomains: boolean) {
    const previousConfigs =
      previous === null ? [] : unpackResources(decodeResponse(previous)).configs;
    const previousByDomain = new Map(previousConfigs.map((config) => [config.domain, config]));
    const response = decodeResponse(encodedResponse);
    const { configs, unreadable } = unpackResources(response);
    const received = mergesDomains ? mergeByDomain(configs) : configs;
    const domains = new Set(received.map(({ domain }) => domain));
    // An unreadable resource could belong to any domain, so no domain is removed.
    const shouldKeepMissing = keepsMissing || unreadable.length > 0;
    const missing = shouldKeepMissing
      ? previousConfigs.filter(({ domain }) => !domains.has(domain))
      : [];
    this.missingDomainCount = keepsMissing ? missing.length : 0;
    const resources = assignUniqueNames([...received, ...missing]).map((config) =>
      readResource(config, previousByDomain.get(config.domain)?.descriptors ?? []),
    );
    for (const resource of resources) this.#resources.set(resource.parsed.file, resource);
    const conflicts = findCrossFileProblems(
      resources.flatMap(({ parsed }) => listDeclarations(parsed)),
      false,
    );
    const outcomes = resources.map(({ parsed, config }) => toOutcome(parsed, config, conflicts));
    this.outcomes = [...outcomes, ...unreadable];
    const valid = resources
      .filter((_resource, index) => outcomes[index]?.isValid)
      .map(({ config }) => config);
    const validDomains = new Set(valid.map(({ domain }) => domain));
    const allDomains = new Set(outcomes.flatMap((outcome) => outcome.domains));
    // A domain whose resources are all invalid keeps its previous rules.
    const retained = previousConfigs.filter(
      ({ domain }) => allDomains.has(domain) && !validDomains.has(domain),
    );
    this.snapshot = encodeResponse(response.versionInfo, [...valid, ...retained]);
  }

  parse(file: string): ParsedLimits {
    return (this.#resources.get(file) as ParsedResource).parsed;
  }

  getText(file: string): string {
    return formatAsLimitsFile((this.#resources.get(file) as ParsedResource).config);
  }
}

/** Throws if the response cannot be decoded. */
export function readResponseIdentity(encodedResponse: Uint8Array): ResponseIdentity {
  const { versionInfo: version, nonce, resources } = decodeResponse(encodedResponse);
  const hashes = resources.map(({ value }) => fingerprint(Buffer.from(value).toString('latin1')));
  return { version, nonce, contentHash: fingerprint(hashes.toSorted(compareText).join(' ')) };
}

function decodeResponse(bytes: Uint8Array): DiscoveryResponse {
  return fromBinary(DiscoveryResponseSchema, bytes);
}

interface Resources {
  readonly configs: readonly RateLimitConfig[];
  readonly unreadable: readonly FileOutcome[];
}

function unpackResources({ resources }: DiscoveryResponse): Resources {
  const configs: RateLimitConfig[] = [];
  const unreadable: FileOutcome[] = [];
  for (const [index, packed] of resources.entries()) {
    try {
      const config = unpackResource(packed);
      if (config === undefined) throw new Error(`unexpected type '${packed.typeUrl}'`);
      configs.push(config);
    } catch (error) {
      const file = `resource ${index + 1}`;
      const reason = getErrorMessage(error);
      const problems = [
        createFileProblem(file, `cannot decode the resource as RateLimitConfig: ${reason}`),
      ];
      const outcome = {
        file,
        fingerprint: '',
        domains: [],
        suspectedDomains: [],
        isValid: false,
        problems,
      };
      unreadable.push(outcome);
    }
  }
  return { configs, unreadable };
}

/** Merges the resources of each domain in name order (MERGE_DOMAIN_CONFIG). */
function mergeByDomain(configs: readonly RateLimitConfig[]): RateLimitConfig[] {
  const byDomain = new Map<string, RateLimitConfig>();
  for (const config of configs.toSorted((a, b) => compareText(a.name, b.name))) {
    const { domain, name, descriptors } = config;
    const existing = byDomain.get(domain);
    if (existing === undefined) byDomain.set(domain, { ...config, descriptors: [...descriptors] });
    else {
      existing.name += `, ${name}`;
      for (const descriptor of descriptors) existing.descriptors.push(descriptor);
    }
  }
  return [...byDomain.values()];
}

/** Sorts the resources and makes their names unique, because later steps use each name as a file name. */
function assignUniqueNames(configs: readonly RateLimitConfig[]): RateLimitConfig[] {
  const taken = new Set<string>();
  return configs
    .toSorted((a, b) => compareText(a.name, b.name) || compareText(a.domain, b.domain))
    .map((config) => {
      let name = config.name || config.domain;
      while (taken.has(name)) name += "'";
      taken.add(name);
      return name === config.name ? config : { ...config, name };
    });
}

function encodeResponse(versionInfo: string, configs: readonly RateLimitConfig[]): Uint8Array {
  const resources = configs.map((config) => anyPack(RateLimitConfigSchema, config));
  return toBinary(
    DiscoveryResponseSchema,
    create(DiscoveryResponseSchema, { versionInfo, resources }),
  );
}

function listDeclarations(parsed: ParsedLimits): DomainDeclaration[] {
  const { file, domain } = parsed;
  return domain === null ? [] : [{ file, domain, parse: () => parsed }];
}

function toOutcome(
  { file, domain, problems }: ParsedLimits,
  config: RateLimitConfig,
  conflicts: ReadonlyMap<string, readonly Problem[]>,
): FileOutcome {
  const fileConflicts = conflicts.get(file) ?? [];
  const domainProblems =
    domain === null ? [createFileProblem(file, 'config file cannot have empty domain')] : [];
  const bytes = Buffer.from(toBinary(RateLimitConfigSchema, config));
  return {
    file,
    fingerprint: fingerprint(bytes.toString('latin1')),
    domains: domain === null ? [] : [domain],
    suspectedDomains: [],
    // An invalid descriptor does not invalidate its resource.
    isValid: domain !== null && !fileConflicts.some(isError),
    problems: [...domainProblems, ...fileConflicts, ...problems],
  };
}
