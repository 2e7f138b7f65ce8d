/** Signs the operator in, and holds the session, the open dialog and the toast that reports a change's result. */
import { Code, ConnectError } from '@connectrpc/connect';
import { h, type JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { GetCallerResponse } from '../gen/weir/admin/v1/admin_pb.ts';
import {
  adminApi,
  describeError,
  hasToken,
  signOutOtherTabs,
  storeToken,
  UNAUTHENTICATED_EVENT,
  watchSignOut,
} from './api.ts';
import { renderIcon } from './components/icons.ts';
import { el } from './element.ts';
import { groupDigits } from './format.ts';
import { SLOW_REFRESH_MS } from './polling.ts';
import { type ChangeResult, type Session, SessionContext } from './session.ts';
import { Shell } from './shell.ts';
import { ConnectionFailure, SignIn } from './views/sign-in.ts';

const TOAST_DURATION_MS = 15_000;

type Access =
  | { readonly kind: 'connecting' }
  | { readonly kind: 'signed-out'; readonly problem: string | null }
  | { readonly kind: 'failed'; readonly problem: string }
  | { readonly kind: 'signed-in'; readonly caller: GetCallerResponse };

export function App(): JSX.Element | null {
  const [access, setAccess] = useState<Access>({ kind: 'connecting' });
  const signOut = (problem: string | null): void => {
    storeToken(null);
    setAccess({ kind: 'signed-out', problem });
  };
  const connect = async (): Promise<void> => {
    try {
      const caller = omitInactiveDomains(await adminApi.getCaller({}));
      // The name is '' if Weir requires no token. Otherwise, check that the operator did not sign out meanwhile.
      if (caller.name === '' || hasToken()) setAccess({ kind: 'signed-in', caller });
    } catch (error) {
      if (ConnectError.from(error).code === Code.Unauthenticated) return;
      const failed = { kind: 'failed', problem: describeError(error) } as const;
      // Stay signed in: the console's banner reports the lost connection.
      setAccess((current) => (current.kind === 'signed-in' ? current : failed));
    }
  };
  useEffect(() => {
    const onUnauthenticated = (): void => {
      if (hasToken()) signOut('The token is invalid or has been revoked.');
      else
        setAccess((current) =>
          current.kind === 'signed-out' ? current : { kind: 'signed-out', problem: null },
        );
    };
    const listening = new AbortController();
    window.addEventListener(UNAUTHENTICATED_EVENT, onUnauthenticated, listening);
    watchSignOut(() => signOut(null), listening.signal);
    void connect();
    return () => listening.abort();
  }, []);
  // Domains and permissions can change while the console is open.
  useEffect(() => {
    if (access.kind !== 'signed-in') return undefined;
    const timer = window.setInterval(() => void (document.hidden || connect()), SLOW_REFRESH_MS);
    return () => clearInterval(timer);
  }, [access.kind]);
  const signIn = (token: string): void => {
    storeToken(token);
    // The form then sees a second refusal as a change.
    setAccess({ kind: 'signed-out', problem: null });
    void connect();
  };
  if (access.kind === 'connecting') return null;
  if (access.kind === 'signed-out') return h(SignIn, { problem: access.problem, signIn });
  if (access.kind === 'failed')
    return h(ConnectionFailure, { problem: access.problem, retry: () => void connect() });
  const signOutEverywhere = (): void => {
    signOutOtherTabs();
    signOut(null);
  };
  return h(SignedIn, { caller: access.caller, signOut: signOutEverywhere });
}

/** A restricted token can name domains that have no limits. As for any other token, the views do not offer them. */
function omitInactiveDomains(caller: GetCallerResponse): GetCallerResponse {
  const domains = caller.domains.filter((domain) => !caller.inactiveDomains.includes(domain));
  return { ...caller, domains };
}

function SignedIn({
  caller,
  signOut,
}: {
  caller: GetCallerResponse;
  signOut: () => void;
}): JSX.Element {
  const [isPollingPaused, setPollingPaused] = useState(false);
  const [revision, setRevision] = useState(0);
  const [dialog, showDialog] = useState<JSX.Element | null>(null);
  const [toast, setToast] = useState<ChangeResult | null>(null);
  useEffect(() => {
    // A result with a button stays until the operator uses or dismisses it.
    if (toast?.action) return undefined;
    const timer = window.setTimeout(() => setToast(null), TOAST_DURATION_MS);
    return () => clearTimeout(timer);
  }, [toast]);
  // A page that is scrolled to its end cannot move a focused control out from under the result.
  useEffect(() => {
    const onKeyUp = ({ key }: KeyboardEvent): void => {
      if (key === 'Tab' && isFocusUnderToast()) setToast(null);
    };
    window.addEventListener('keyup', onKeyUp);
    return () => window.removeEventListener('keyup', onKeyUp);
  }, []);
  const session: Session = {
    caller,
    canChange: caller.role === 'change',
    isPollingPaused,
    revision,
    showDialog,
    showChangeResult: (result) => {
      setToast(result);
      setRevision((current) => current + 1);
    },
  };
  const dismiss = (): void => {
    setToast(null);
    document.querySelector('main')?.focus({ preventScroll: true });
  };
  return h(
    SessionContext.Provider,
    { value: session },
    h(Shell, { signOut, togglePause: () => setPollingPaused(!isPollingPaused), dialog }),
    el('div.toasts', { role: 'status' }, toast && renderToast(toast, dismiss)),
  );
}

function isFocusUnderToast(): boolean {
  const focused = document.querySelector('main :focus');
  if (focused === null) return false;
  const { x, y, width, height } = focused.getBoundingClientRect();
  return Boolean(document.elementFromPoint(x + width / 2, y + height / 2)?.closest('.toast'));
}

function renderToast(
  { title, lines, isWarning, action }: ChangeResult,
  dismiss: () => void,
): JSX.Element {
  const icon = isWarning === true ? 'alert' : 'check';
  return el(
    `div.toast.${icon}`,
    renderIcon(icon),
    el(
      'div',
      el('strong', title),
      lines.map((text) => el('p', groupDigits(text))),
      action,
    ),
    el(
      'button.icon-button',
      { type: 'button', 'aria-label': 'Dismiss', onClick: dismiss },
      renderIcon('close'),
    ),
  );
}
