/** Gets the traffic, overrides and customer limits from a running Weir, and predicts what an edit does to them. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { ChangedRules } from '../../check/limits/prediction/changed-rules.ts';
import {
  buildOverrides,
  type LiveCustomer,
  type LiveOverride,
} from '../../check/limits/prediction/live-overrides.ts';
import { type Prediction, predict } from '../../check/limits/prediction/predict.ts';
import { computeMemoryMs } from '../../check/limits/prediction/projection.ts';
import type { Traffic } from '../../check/limits/prediction/traffic.ts';
import { fetchPages } from '../../core/pages.ts';
import { formatDescriptor } from '../../core/rules/parse-descriptor.ts';
import type { DurationMs } from '../../core/time.ts';
import { toCustomerRecord } from '../../customers/records/customer-change.ts';
import type { Override } from '../../gen/weir/admin/v1/admin_pb.ts';
import { TrafficService } from '../../gen/weir/admin/v1/traffic_pb.ts';
import {
  type AdminClient,
  type Connection,
  connectAdmin,
  connectService,
} from '../admin-client.ts';
import type { Context } from '../command.ts';
import { CUSTOMER_PAGE_SIZE, type CustomerClient, connectCustomers } from '../customers/connect.ts';
import { ApiError } from '../errors.ts';
import { withProgress } from '../output/progress.ts';
import {
  type Observation,
  type ObserveOptions,
  observeTraffic,
  type TailClient,
} from './observe-traffic.ts';
import { type EditHistory, readHistory } from './read-history.ts';

/** Part of the JSON output of `weir diff`, except for `clients` and `isOutdated`. */
export interface EditPrediction extends Prediction {
  /** The server's limits changed during the observation. */
  readonly isOutdated?: boolean;
  readonly observedSeconds: number;
  /** Of the busiest rules, one client in this many was sampled. */
  readonly sampledOneIn: number;
  /** No changed limit can reject more than it does now, whatever the traffic. */
  readonly isOnlyLoosened: boolean;
  readonly isShadowMode: boolean;
}

export interface Edit {
  /** The old rules must be the server's active ones. */
  readonly changed: ChangedRules;
  /** Whether the server still has those rules. */
  readonly isCurrent: () => Promise<boolean>;
  /** Null for the default. */
  readonly durationMs: DurationMs | null;
}

/** The I/O that an observation needs. */
export type Server = TailClient &
  Pick<AdminClient, 'listOverrides'> &
  Pick<CustomerClient, 'listCustomers'> &
  Pick<ObserveOptions, 'report' | 'sleep'>;

/** A replay of whole windows needs no assumption about the clients, so the default covers per-minute limits. */
const LONG_OBSERVATION_MS: DurationMs = 60_000;
const SHORT_OBSERVATION_MS: DurationMs = 10_000;
const OVERRIDES_PAGE_SIZE = 200;

export async function fetchHistory(
  changed: ChangedRules,
  connection: Connection,
  context: Context,
): Promise<EditHistory> {
  return await readHistory(await connectService(TrafficService, connection, context), changed);
}

export async function predictEdit(
  edit: Edit,
  connection: Connection,
  context: Context,
): Promise<EditPrediction | null> {
  const { tailRequests } = await connectService(TrafficService, connection, context);
  const { listOverrides } = await connectAdmin(connection, context);
  const { listCustomers } = await connectCustomers(connection, context);
  return await withProgress(context.terminal, (report) =>
    observeEdit(edit, { tailRequests, listOverrides, listCustomers, report, sleep }),
  );
}

/** Returns null if no limit changes, or if the duration is 0. */
export async function observeEdit(edit: Edit, server: Server): Promise<EditPrediction | null> {
  const { changed } = edit;
  const { domains } = changed;
  if (domains.length === 0 || edit.durationMs === 0) return null;
  const limits = [
    ...changed.all.flatMap(({ old, next }) => [...old, ...next]),
    ...changed.restored,
  ];
  const isShort = limits.every(
    ({ limit }) => Math.max(computeMemoryMs(limit), limit.lockoutMs) <= SHORT_OBSERVATION_MS,
  );
  const durationMs = edit.durationMs ?? (isShort ? SHORT_OBSERVATION_MS : LONG_OBSERVATION_MS);
  try {
    const observation = await observeTraffic(server, { ...server, domains, durationMs });
    const { traffic, gaps } = observation;
    const overrides = buildOverrides(
      await fetchOverrides(domains, server),
      await fetchCustomers(domains, traffic, server).catch((error: unknown) => {
        if (!(error instanceof ApiError)) throw error;
        // `failed_precondition` means that Redis is not configured, so there are no customers.
        if (error.code !== 'failed_precondition')
          gaps.push(`customer limits are not applied: ${error.message}`);
        return [];
      }),
    );
    const prediction = buildPrediction(changed, observation, overrides);
    if (await edit.isCurrent()) return prediction;
    const gap = "the server's limits changed during the observation. Run the command again";
    return {
      ...prediction,
      gaps: [gap, ...prediction.gaps],
      isOnlyLoosened: false,
      isOutdated: true,
    };
  } catch (error) {
    if (!(error instanceof ApiError)) throw error;
    const clients = { wouldPass: [], wouldBeRefused: [], countUnknown: [] };
    return {
      observedSeconds: 0,
      sampledOneIn: 1,
      gaps: [error.message],
      isShadowMode: false,
      isOnlyLoosened: changed.isOnlyLoosened,
      limits: [],
      unpredicted: [],
      clients,
    };
  }
}

export function buildPrediction(
  changed: ChangedRules,
  { traffic, oneIn, gaps, isShadowMode }: Observation,
  overrides: ReturnType<typeof buildOverrides>,
): EditPrediction {
  const prediction = predict(changed, traffic, overrides);
  return {
    observedSeconds: traffic.durationMs / 1000,
    sampledOneIn: oneIn,
    isShadowMode,
    isOnlyLoosened: changed.isOnlyLoosened,
    ...prediction,
    gaps: [...gaps, ...prediction.gaps],
  };
}

async function fetchOverrides(domains: readonly string[], server: Server): Promise<LiveOverride[]> {
  const all: LiveOverride[] = [];
  for (const domain of domains) {
    const request = { domain, pageSize: OVERRIDES_PAGE_SIZE };
    for await (const { overrides } of fetchPages(server.listOverrides, request))
      all.push(...overrides.map(toLiveOverride));
  }
  return all;
}

function toLiveOverride({ target, effect }: Override): LiveOverride {
  const { domain = '', rule = '', entries = [] } = target ?? {};
  const selector = { rule, ...(entries.length > 0 && { descriptor: entries }) };
  if (effect.case === 'scale')
    return { domain, what: { kind: 'scale', factor: effect.value, ...selector } };
  if (effect.case === 'limit')
    return {
      domain,
      what: { kind: 'limit', requests: Number.parseInt(effect.value, 10), ...selector },
    };
  return { domain, what: { kind: 'force', mode: effect.value as 'open' | 'closed' | 'local' } };
}

/** Keeps only the records that can apply to an observed client, because a domain may have a million. */
async function fetchCustomers(
  domains: readonly string[],
  { clients }: Traffic,
  server: Server,
): Promise<LiveCustomer[]> {
  const found: LiveCustomer[] = [];
  for (const domain of domains) {
    const wanted = new Set(
      clients
        .filter((observed) => observed.domain === domain)
        .flatMap(({ descriptor: { entries } }) => [entries, ...entries.map((entry) => [entry])])
        .map(formatDescriptor),
    );
    if (wanted.size === 0) continue;
    const request = { domain, pageSize: CUSTOMER_PAGE_SIZE };
    for await (const { customers } of fetchPages(server.listCustomers, request)) {
      for (const customer of customers.filter(({ descriptor }) => wanted.has(descriptor)))
        found.push({ domain, descriptor: customer.descriptor, record: toCustomerRecord(customer) });
    }
  }
  return found;
}
