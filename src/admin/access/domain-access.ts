/**
 * Restricts an admin token with `domains=` to those domains. Such a token must name a domain in each request, unless
 * the method has `checksDomains` (method-policies.ts).
 */
import {
  Code,
  ConnectError,
  createContextKey,
  type HandlerContext,
  type Interceptor,
} from '@connectrpc/connect';
import type { AdminCaller } from './admin-tokens.ts';
import { METHOD_POLICIES, type MethodName } from './method-policies.ts';

/** The authenticated caller of a request. Null if ADMIN_TOKEN_FILE is not set. */
export const CALLER = createContextKey<AdminCaller | null>(null);

type Call = Pick<HandlerContext, 'values'>;

/** The fields in which a request can name its domain. */
interface DomainRequest {
  readonly domain?: string;
  readonly target?: DomainRequest;
  readonly override?: DomainRequest;
}

export const restrictDomains: Interceptor = (next) => (request) => {
  const call = { values: request.contextValues };
  const domain = findRequestedDomain(request.message as DomainRequest);
  const { checksDomains = false } = METHOD_POLICIES[request.method.localName as MethodName];
  if (domain !== '' || !checksDomains) checkDomainAccess(call, domain);
  return next(request);
};

function findRequestedDomain({ domain, target, override }: DomainRequest): string {
  return domain ?? (override?.target ?? target)?.domain ?? '';
}

/** Returns null if the caller may use all domains. */
export function getCallerDomains({ values }: Call): readonly string[] | null {
  return values.get(CALLER)?.domains ?? null;
}

export function mayUseDomain(call: Call, domain: string): boolean {
  return getCallerDomains(call)?.includes(domain) ?? true;
}

/** Returns a filter that accepts the `requested` domain, or all of the caller's domains if `requested` is ''. */
export function selectDomains(call: Call, requested: string): (domain: string) => boolean {
  return (domain) => (requested === '' ? mayUseDomain(call, domain) : domain === requested);
}

export function checkDomainAccess(call: Call, domain: string): void {
  if (mayUseDomain(call, domain)) return;
  const { name, domains } = call.values.get(CALLER) as AdminCaller;
  const advice =
    domain === '' ? 'specify one of these domains' : `it cannot use the domain '${domain}'`;
  throw new ConnectError(
    `permission denied: the token of ${name} is restricted to ${domains?.join(', ')}; ${advice}`,
    Code.PermissionDenied,
  );
}
