/** The admin API method that clears overrides. */

import { create } from '@bufbuild/protobuf';
import type { HandlerContext } from '@connectrpc/connect';
import { formatScope } from '../../core/domain-scope.ts';
import { createNotFoundError, OperationError } from '../../core/operation-error.ts';
import type { LimitTarget } from '../../core/rules/overridden-limits.ts';
import type { RuleSet } from '../../core/rules/rule-set.ts';
import type { Override } from '../../customers/overrides/override-set.ts';
import {
  type ClearOverridesRequest,
  type ClearOverridesResponse,
  ClearOverridesResponseSchema,
  TargetSchema,
} from '../../gen/weir/admin/v1/admin_pb.ts';
import { pace } from '../../runtime/pacer.ts';
import { type Methods, resolveAuthor, withCaller } from '../access/context.ts';
import { mayUseDomain } from '../access/domain-access.ts';
import { describeClearedOverrides } from '../access/override-messages.ts';
import { buildMessages, resolvePageSize } from '../access/override-pages.ts';
import { resolveAllDomains, selectForDomain } from '../access/override-scope.ts';
import { recordChanges } from '../changes/change-log.ts';
import { applyClear, settleClear } from '../changes/clear-overrides.ts';
import type { WriteContext } from '../changes/write-context.ts';
import { resolveClearedTarget } from '../clients/override-targets.ts';

/** The domains of one response share this many cleared overrides, but each lists at least one. */
const CLEARED_LISTED_MAX = 1000;

export function createOverrideClearService(context: WriteContext): Methods<'clearOverrides'> {
  return {
    clearOverrides: (request, call) => clearOverrides(withCaller(context, call), request, call),
  };
}

async function clearOverrides(
  context: WriteContext,
  request: ClearOverridesRequest,
  call: HandlerContext,
): Promise<ClearOverridesResponse> {
  const { target = create(TargetSchema), reason, validateOnly, all, maxListed } = request;
  const [{ domain }, set] = [target, context.ruleSource.current];
  const author = { by: resolveAuthor(call, request.by), reason };
  const domains = resolveAllDomains(call, domain, set);
  const targets = new Map<string, LimitTarget | null>();
  for (const name of domains ?? [domain]) {
    targets.set(name, resolveClearedTarget(context, { ...target, domain: name }));
    await pace();
  }
  const [first = null] = targets.values();
  const change = {
    kind: 'clear',
    domain,
    target: first,
    all,
    ...author,
    ...(domains && { targets }),
  } as const;
  const before = context.overrides.set.overrides;
  const { cleared, after } = await applyClear(context, change, validateOnly).catch(
    (error: unknown) => {
      const isMissing = domains && error instanceof OperationError && error.code === 'not-found';
      throw isMissing ? createNotFoundError(`no domain was changed: ${error.message}`) : error;
    },
  );
  const owner = domains === null ? domain : formatScope(set as RuleSet);
  const warnings = await recordChanges(
    context,
    validateOnly ? [] : describeClearedOverrides(cleared, { domain: owner, ...author }, set),
  );
  const outcomes = await settleClear(context, targets, {
    before: { overrides: before },
    after: { overrides: after },
    isDryRun: validateOnly,
  });
  const buildResponse = async (
    name: string,
    overrides: readonly Override[],
    listedMax = Infinity,
  ) =>
    create(ClearOverridesResponseSchema, {
      cleared: await buildMessages(
        overrides.slice(0, Math.min(listedMax, resolvePageSize(maxListed))),
        context,
      ),
      clearedTotal: overrides.length,
      effects: outcomes.get(name)?.effects ?? [],
      warnings: [...warnings, ...(outcomes.get(name)?.warnings ?? [])],
      nextRequests: outcomes.get(name)?.nextRequests ?? [],
    });
  const response = await buildResponse(
    domain,
    cleared.map((override) => hideOtherDomains(override, call)),
  );
  for (const name of domains ?? []) {
    const own = selectForDomain(cleared, name, set);
    const share = Math.ceil(CLEARED_LISTED_MAX / targets.size);
    if (own.length > 0) response.domains[name] = await buildResponse(name, own, share);
    await pace();
  }
  const inDomains = Object.values(response.domains).flatMap((item) => item.warnings);
  response.warnings = [...new Set([...response.warnings, ...inDomains])];
  return response;
}

/** An override of every domain names its exempt domains, which a restricted token must not learn. */
function hideOtherDomains(override: Override, call: HandlerContext): Override {
  return {
    ...override,
    except: (override.except ?? []).filter((name) => mayUseDomain(call, name)),
  };
}
