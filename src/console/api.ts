/** Clients for the admin API of the replica that serves the console. */
import { Code, ConnectError, createClient, type Interceptor } from '@connectrpc/connect';
import { createConnectTransport } from '@connectrpc/connect-web';
import { AdminService } from '../gen/weir/admin/v1/admin_pb.ts';
import { CustomerService } from '../gen/weir/admin/v1/customer_pb.ts';
import { LockoutService } from '../gen/weir/admin/v1/lockout_pb.ts';
import { RejectionService } from '../gen/weir/admin/v1/rejection_pb.ts';
import { RuleService } from '../gen/weir/admin/v1/rule_pb.ts';
import { TrafficService } from '../gen/weir/admin/v1/traffic_pb.ts';
import { UsageService } from '../gen/weir/admin/v1/usage_pb.ts';

/** Relative to the page, so that the console also works behind a proxy that adds a path prefix. */
const BASE_URL = new URL('.', location.href);
/** Deployments behind one proxy share an origin and its session storage. The path keeps their tokens apart. */
const TOKEN_STORAGE_KEY = `weir-token:${BASE_URL.pathname}`;
/** Local storage holds the time of the latest sign-out in any tab, and each tab holds the value from its sign-in. */
const SIGN_OUT_STORAGE_KEY = `weir-sign-out:${BASE_URL.pathname}`;
const TIMEOUT_MS = 20_000;

/** Dispatched on `window` when the API rejects the token. */
export const UNAUTHENTICATED_EVENT = 'weir-unauthenticated';

/** After a sign-out, views can poll once more before they unmount. Those calls must not reach the replica. */
let isSignedOut = false;

export function hasToken(): boolean {
  return sessionStorage.getItem(TOKEN_STORAGE_KEY) !== null;
}

/** Pass null to sign out. */
export function storeToken(token: string | null): void {
  isSignedOut = token === null;
  if (token === null) {
    for (const key of [TOKEN_STORAGE_KEY, SIGN_OUT_STORAGE_KEY]) sessionStorage.removeItem(key);
    return;
  }
  sessionStorage.setItem(TOKEN_STORAGE_KEY, token);
  sessionStorage.setItem(SIGN_OUT_STORAGE_KEY, localStorage.getItem(SIGN_OUT_STORAGE_KEY) ?? '');
}

export function signOutOtherTabs(): void {
  localStorage.setItem(SIGN_OUT_STORAGE_KEY, String(Date.now()));
}

/** Calls `signOut` when another tab signs out, or has done so while this tab was closed or showed another site. */
export function watchSignOut(signOut: () => void, signal: AbortSignal): void {
  const check = (): void => {
    const [own, latest] = [sessionStorage, localStorage].map(
      (storage) => storage.getItem(SIGN_OUT_STORAGE_KEY) ?? '',
    );
    if (hasToken() && own !== latest) signOut();
  };
  for (const event of ['storage', 'pageshow']) window.addEventListener(event, check, { signal });
  check();
}

const authenticate: Interceptor = (next) => async (request) => {
  if (isSignedOut) throw new ConnectError('signed out', Code.Unauthenticated);
  const token = sessionStorage.getItem(TOKEN_STORAGE_KEY);
  if (token !== null) request.header.set('authorization', `Bearer ${token}`);
  try {
    return await next(request);
  } catch (error) {
    const isCurrentToken = token === sessionStorage.getItem(TOKEN_STORAGE_KEY);
    if (isCurrentToken && ConnectError.from(error).code === Code.Unauthenticated)
      window.dispatchEvent(new Event(UNAUTHENTICATED_EVENT));
    throw error;
  }
};

/** Makes the API's advice name the console's controls instead of commands. */
const identifyConsole: Interceptor = (next) => (request) => {
  request.header.set('weir-client', 'console');
  return next(request);
};

const transport = createConnectTransport({
  baseUrl: BASE_URL.href,
  // The replica encodes protobuf faster than JSON.
  useBinaryFormat: true,
  defaultTimeoutMs: TIMEOUT_MS,
  interceptors: [authenticate, identifyConsole],
});

export const adminApi = createClient(AdminService, transport);
export const customerApi = createClient(CustomerService, transport);
export const lockoutApi = createClient(LockoutService, transport);
export const rejectionApi = createClient(RejectionService, transport);
export const ruleApi = createClient(RuleService, transport);
export const trafficApi = createClient(TrafficService, transport);
export const usageApi = createClient(UsageService, transport);

/** True if no response came from Weir, so a change may or may not have been applied. */
export function isMissingResponse({ code, cause, rawMessage }: ConnectError): boolean {
  const isFromProxy = /^HTTP 5\d\d$/.test(rawMessage);
  return code === Code.DeadlineExceeded || cause instanceof TypeError || isFromProxy;
}

export function describeError(error: unknown): string {
  const failure = ConnectError.from(error);
  return isMissingResponse(failure) ? 'Weir did not respond.' : failure.rawMessage;
}

/** Describes the failure of a call that changes something. */
export function describeChangeError(error: unknown): string {
  return isMissingResponse(ConnectError.from(error))
    ? 'Weir did not respond, so the change may or may not have been applied. Check the history before you retry.'
    : describeError(error);
}
