/** The admin API method that lists overrides. */

import { create } from '@bufbuild/protobuf';
import { ALL_DOMAINS, isOwnScope } from '../../core/domain-scope.ts';
import type { Override } from '../../customers/overrides/override-set.ts';
import {
  type ListOverridesRequest,
  ListOverridesResponseSchema,
} from '../../gen/weir/admin/v1/admin_pb.ts';
import type { Methods, ReadContext } from '../access/context.ts';
import { getCallerDomains } from '../access/domain-access.ts';
import { buildMessages, pageOverrides, resolvePageSize } from '../access/override-pages.ts';
import { selectForDomain } from '../access/override-scope.ts';

export function createOverrideListService(context: ReadContext): Methods<'listOverrides'> {
  return {
    listOverrides: async (request, call) => {
      const selected = selectOverrides(context, request, getCallerDomains(call));
      const page = pageOverrides(selected, request.pageToken, resolvePageSize(request.pageSize));
      return create(ListOverridesResponseSchema, {
        overrides: await buildMessages(page.overrides, context, context.overrides.active),
        nextPageToken: page.nextPageToken,
        overridesTotal: selected.length,
      });
    },
  };
}

function selectOverrides(
  {
    overrides: {
      set: { overrides },
    },
    ruleSource: { current },
  }: ReadContext,
  { domain }: ListOverridesRequest,
  callerDomains: readonly string[] | null,
): readonly Override[] {
  const domains = domain === '' ? callerDomains : [domain];
  if (domains === null) return overrides;
  if (callerDomains === null && domain === ALL_DOMAINS && !current?.domains.has(domain))
    return overrides.filter((override) => isOwnScope(override.domain, current));
  return domains.flatMap((name) => selectForDomain(overrides, name, current));
}
