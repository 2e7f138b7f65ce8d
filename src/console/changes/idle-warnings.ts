/** Warns about an override of a descriptor without traffic, which may be the wrong form of the client that the operator means. */
import { shortenNames } from '../../core/short-names.ts';
import { customerApi, rejectionApi, ruleApi } from '../api.ts';
import { findSuggestions } from '../search/find-suggestions.ts';
import { hasEvidence } from '../search/ranking.ts';
import type { Change } from './change.ts';
import type { DomainDescriptor } from './customer-changes.ts';

const NAMED_MAX = 3;
const SEARCH_MS_MAX = 5000;

/** Searches once, when the dialog opens. `value` identifies the client. */
export function addIdleWarning(
  change: Change,
  target: DomainDescriptor,
  value: string,
  hasCustomerStore: boolean,
): Change {
  const search = findSuggestions(value, {
    domains: [target.domain],
    customerKeys: {},
    ruleApi,
    rejectionApi,
    customerApi: hasCustomerStore ? customerApi : null,
    signal: AbortSignal.timeout(SEARCH_MS_MAX),
  });
  return {
    ...change,
    send: async (values, metadata) => {
      const [outcome, { suggestions }] = await Promise.all([change.send(values, metadata), search]);
      const others = suggestions
        .filter((item) => hasEvidence(item) && item.title !== target.descriptor)
        .slice(0, NAMED_MAX)
        .map(({ title }) => shortenNames(title));
      const advice = others.length > 0 ? `: you may mean ${others.join(' or ')}` : '';
      const warning = `no traffic was seen for ${shortenNames(target.descriptor)}, so this override may affect no request${advice}`;
      return { ...outcome, warnings: [warning, ...outcome.warnings] };
    },
  };
}
