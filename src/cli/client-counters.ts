/** `weir counter get DOMAIN '*=VALUE'`: finds a client's counters without knowing the keys of their rules. */

import type { JsonValue } from '@bufbuild/protobuf';
import { listAddressForms } from '../core/envoy-addresses.ts';
import { fetchPages } from '../core/pages.ts';
import { parseDescriptor } from '../core/rules/parse-descriptor.ts';
import type { Counter } from '../gen/weir/admin/v1/admin_pb.ts';
import { type Connection, connectAdmin, connectService, getReceivedJson } from './admin-client.ts';
import { expandDomain } from './all-domains.ts';
import type { Context } from './command.ts';

const RULES_PER_PAGE = 200;

/** Reads every rule in which one key takes any value. Returns the counters that are used or unknown, also as JSON. */
export async function findClientCounters(
  { domain: requested, value }: { readonly domain: string; readonly value: string },
  connection: Connection,
  context: Context,
): Promise<{ counter: Counter; json: JsonValue }[]> {
  const { RuleService } = await import('../gen/weir/admin/v1/rule_pb.ts');
  const ruleClient = await connectService(RuleService, connection, context);
  const client = await connectAdmin(connection, context);
  const found = [];
  for (const domain of (await expandDomain(client, requested)) ?? [requested]) {
    const patterns = new Set<string>();
    const request = { domain, pageSize: RULES_PER_PAGE };
    for await (const page of fetchPages(ruleClient.listRules, request)) {
      for (const { descriptor } of page.rules) patterns.add(descriptor);
    }
    for (const pattern of patterns) {
      const specs = parseDescriptor(pattern)?.entries ?? [];
      if (specs.filter((spec) => spec.value === '').length !== 1) continue;
      for (const form of listAddressForms(value)) {
        const entries = specs.map((spec) => ({ key: spec.key, value: spec.value || form }));
        const response = await client.getCounters({ target: { domain, entries } });
        const json = (getReceivedJson(response)['counters'] ?? []) as JsonValue[];
        found.push(...response.counters.map((counter, n) => ({ counter, json: json[n] ?? null })));
      }
    }
  }
  return found.filter(({ counter }) => counter.used !== 0);
}
