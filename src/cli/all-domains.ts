/** The domain `*`, which stands for every domain. Under Envoy Gateway, each listener is a domain. */
import type { AdminClient } from './admin-client.ts';
import { ApiError, CommandError } from './errors.ts';

const ALL_DOMAINS = '*';

export const DOMAIN_OR_ALL = { help: "rate limit domain, or '*' for every domain" } as const;

/** Returns the caller's domains if `domain` stands for all of them, and otherwise null. */
export async function expandDomain(client: AdminClient, domain: string): Promise<string[] | null> {
  if (domain !== ALL_DOMAINS) return null;
  const { domains } = await client.getCaller({});
  return domains.includes(ALL_DOMAINS) ? null : domains;
}

/**
 * Changes one domain after another, and skips those that lack the target. Throws if every domain lacks it, and at the
 * first other error.
 */
export async function changeEachDomain<Response>(
  domains: readonly string[],
  change: (domain: string) => Promise<Response>,
): Promise<Map<string, Response>> {
  const responses = new Map<string, Response>();
  let notFound = 'the replica has no limits';
  for (const domain of domains) {
    try {
      responses.set(domain, await change(domain));
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      notFound = error.message;
      if (error instanceof ApiError && error.code === 'not_found') continue;
      const progress = `stopped at ${domain}, after changing ${responses.size} of ${domains.length} domains: see weir override list`;
      throw new CommandError(...error.lines, progress);
    }
  }
  if (responses.size === 0) throw new CommandError(`no domain was changed: ${notFound}`);
  return responses;
}
