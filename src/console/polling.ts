/** Hooks that load data from the admin API and keep it current. */
import { Code, ConnectError } from '@connectrpc/connect';
import { useEffect, useRef, useState } from 'preact/hooks';
import { isMissingResponse } from './api.ts';
import { readPageTokens, replacePage, useRoute } from './route.ts';
import { useSession } from './session.ts';

export const REFRESH_MS = 2000;
/** For data that rarely changes or is expensive to compute. */
export const SLOW_REFRESH_MS = 10_000;
const TYPING_PAUSE_MS = 200;
/** An API search can return few items per call. Up to this many calls are combined to reach PAGE_ITEMS_MIN items. */
const CALLS_PER_PAGE_MAX = 50;
const PAGE_ITEMS_MIN = 25;

export interface Polled<T> {
  /** The latest result for the current inputs. It remains after an error. */
  readonly data?: T | undefined;
  readonly error?: ConnectError | undefined;
  /** When `data` arrived, by the browser's clock. */
  readonly readAtMs?: number | undefined;
}

export interface Refreshable<T> extends Polled<T> {
  /** Calls `load` now. The old data remains until the result arrives. */
  readonly refresh: () => void;
  readonly isRefreshing: boolean;
}

/**
 * Calls `load` every `intervalMs`, and immediately when `inputs` change or the operator makes a change. A null interval
 * disables polling, but transient failures are still retried. A hidden or paused tab does not poll, so the replicas can
 * stop sampling traffic. A function derives the interval from the latest result, and must not change between renders.
 */
export function usePoll<T>(
  load: (signal: AbortSignal) => Promise<T>,
  inputs: readonly unknown[],
  intervalMs: number | null | ((data: T | undefined) => number) = REFRESH_MS,
  { ignoresPause = false } = {},
): Refreshable<T> {
  const { caller, isPollingPaused, revision } = useSession();
  // A token that loses a domain must not keep seeing that domain's data.
  const access = caller.isRestricted && [caller.domains, caller.inactiveDomains];
  const key = JSON.stringify([inputs, access]);
  const [refreshes, setRefreshes] = useState(0);
  const [state, setState] = useState<Polled<T> & { key?: string; refreshes?: number }>({});
  const isPollingPausedRef = useRef(isPollingPaused);
  isPollingPausedRef.current = isPollingPaused && !ignoresPause;
  useEffect(() => {
    const controller = new AbortController();
    const { signal } = controller;
    let timer = 0;
    const schedule = (delayMs: number): void => {
      timer = window.setTimeout(
        () => (document.hidden || isPollingPausedRef.current ? schedule(delayMs) : void run()),
        delayMs,
      );
    };
    const run = async (): Promise<void> => {
      const result: Polled<T> = await load(signal).then(
        (data) => ({ data, readAtMs: Date.now() }),
        (error: unknown) => ({ error: ConnectError.from(error) }),
      );
      if (signal.aborted) return;
      setState((previous) => ({
        key,
        refreshes,
        ...(previous.key === key && { data: previous.data, readAtMs: previous.readAtMs }),
        ...result,
      }));
      const delayMs = typeof intervalMs === 'function' ? intervalMs(result.data) : intervalMs;
      if (result.error !== undefined && isTransient(result.error))
        schedule(Math.min(delayMs ?? REFRESH_MS, REFRESH_MS));
      else if (delayMs !== null) schedule(delayMs);
    };
    void run();
    return () => {
      controller.abort();
      clearTimeout(timer);
    };
  }, [key, revision, refreshes, intervalMs]);
  const { data, error, readAtMs }: Polled<T> = state.key === key ? state : {};
  return {
    data,
    error,
    readAtMs,
    refresh: () => setRefreshes(refreshes + 1),
    isRefreshing: state.key !== key || state.refreshes !== refreshes,
  };
}

export function isTransient(error: ConnectError): boolean {
  return error.code === Code.Unavailable || isMissingResponse(error);
}

export interface Page<T> {
  readonly items: readonly T[];
  readonly nextPageToken: string;
}

export interface Paged<P> extends Refreshable<P> {
  readonly pageNumber: number;
  /** `showPrevious` is null on the first page, and `showNext` on the last. */
  readonly showPrevious: (() => void) | null;
  readonly showNext: (() => void) | null;
}

/** The page is kept in the URL, so a view can have only one paged list. */
export function usePages<P extends Page<unknown>>(
  load: (pageToken: string, signal: AbortSignal) => Promise<P>,
  inputs: readonly unknown[],
  intervalMs: number | null,
): Paged<P> {
  const route = useRoute();
  const { token = '', page: number } = route.params;
  const pageNumber = token === '' ? 1 : Number(number) || 2;
  const turn = (step: number, edit: (tokens: readonly string[]) => readonly string[]) => (): void =>
    replacePage(route, pageNumber + step, edit(readPageTokens(route.params)));
  const fillPage = async (signal: AbortSignal): Promise<P> => {
    let page = await load(token, signal);
    for (let calls = 1; calls < CALLS_PER_PAGE_MAX; calls++) {
      if (page.nextPageToken === '' || page.items.length >= PAGE_ITEMS_MIN) break;
      const next = await load(page.nextPageToken, signal);
      page = { ...next, items: [...page.items, ...next.items] };
    }
    return page;
  };
  const polled = usePoll(fillPage, [inputs, token], intervalMs);
  const next = polled.data?.nextPageToken ?? '';
  return {
    ...polled,
    pageNumber,
    showPrevious: token === '' ? null : turn(-1, (tokens) => tokens.slice(0, -1)),
    showNext: next === '' ? null : turn(1, (tokens) => [...tokens, next]),
  };
}

/** Returns `text` once the user has stopped typing. */
export function useDebounced(text: string, pauseMs = TYPING_PAUSE_MS): string {
  const [debounced, setDebounced] = useState(text);
  useEffect(() => {
    const timer = window.setTimeout(() => setDebounced(text), pauseMs);
    return () => clearTimeout(timer);
  }, [text, pauseMs]);
  return debounced;
}
