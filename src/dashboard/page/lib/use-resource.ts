// Fetches a URL and keeps the result up to date. The cached response stays on screen while the next
// one loads, even after navigating away and back, so nothing flickers. Polling pauses while the tab
// is hidden.

import { useCallback, useEffect, useRef, useState } from "preact/hooks";
import { confirmedAt, probeProblem, useKeptData } from "./freshness.ts";
import { isPaused, onPauseChange } from "./polling.ts";
import { RequestFailure, request } from "./request.ts";
import { cachedAt, cachedResponse, cacheResponse, confirmResponse } from "./response-cache.ts";

const retryMs = 2_000;
/** Delay before a reload that was requested while another load was in flight. */
const reloadDelayMs = 300;

export interface Resource<Value> {
  readonly value: Value | undefined;
  /** The error of the latest attempt. `value` may still hold an older response. */
  readonly failure: RequestFailure | undefined;
  reload(): void;
}

/**
 * Describes how to load a growing resource incrementally: fetch only the new part, and merge it
 * into the cached value.
 */
export interface Incremental<Value> {
  readonly urlAfter: (known: Value) => string;
  readonly add: (known: Value, update: Value) => Value;
}

/**
 * Loads `url` every `intervalMs`. If `intervalMs` is 0, loads it once and then on each `reload`. If
 * `url` is undefined, nothing is loaded. `incremental` must be the same object on every render.
 */
export function useResource<Value>(
  url: string | undefined,
  intervalMs = 0,
  incremental?: Incremental<Value>,
): Resource<Value> {
  const [, redraw] = useState(0);
  const [failure, setFailure] = useState<RequestFailure>();
  const shown = useRef<string | undefined>(undefined);
  const loaded = useRef<string | undefined>(undefined);
  const loadAgain = useRef<() => void>(() => {});
  useEffect(() => {
    if (url === undefined) return;
    const controller = new AbortController();
    const { signal } = controller;
    let timer: ReturnType<typeof setTimeout> | undefined;
    let [isLoading, isReloadPending] = [false, false];
    const load = async () => {
      // Coalesce reloads that arrive during a load into one later load. If each one aborted the
      // previous request, a resource that changes constantly would never load.
      isReloadPending = isLoading;
      if (isLoading || (isPaused() && shown.current === url)) return;
      clearTimeout(timer);
      isLoading = true;
      const problem = await loadOnce<Value>(url, incremental, signal);
      isLoading = false;
      if (signal.aborted) return;
      shown.current = url;
      if (problem === undefined) loaded.current = url;
      setFailure(problem);
      redraw((count) => count + 1);
      const isTransient = problem?.code === "offline" || problem?.code === "unavailable";
      const waitMs = isReloadPending ? reloadDelayMs : intervalMs || (isTransient ? retryMs : 0);
      if (waitMs > 0) timer = setTimeout(load, waitMs);
    };
    loadAgain.current = load;
    const stopListening = onPauseChange(() => isPaused() || load());
    // The resource may have changed during an outage.
    const stopRecovering = probeProblem.listen((problem) => problem === undefined && load());
    void load();
    return () => {
      if (loaded.current === url) confirmResponse(url, confirmedAt.value);
      controller.abort();
      clearTimeout(timer);
      stopListening();
      stopRecovering();
    };
  }, [url, intervalMs, incremental]);
  useKeptData(url === undefined || url === loaded.current ? undefined : cachedAt(url));
  const reload = useCallback(() => loadAgain.current(), []);
  return {
    value: url === undefined ? undefined : cachedResponse<Value>(url),
    failure: url === shown.current ? failure : undefined,
    reload,
  };
}

/** Fetches the resource into the cache. Resolves to the failure, if there is one. */
async function loadOnce<Value>(
  url: string,
  incremental: Incremental<Value> | undefined,
  signal: AbortSignal,
): Promise<RequestFailure | undefined> {
  try {
    const known = incremental && cachedResponse<Value>(url);
    const address = known ? incremental.urlAfter(known) : url;
    const response = await request<Value>("GET", address, undefined, signal);
    if (!signal.aborted) cacheResponse(url, known ? incremental.add(known, response) : response);
    return undefined;
  } catch (error) {
    if (signal.aborted || error instanceof RequestFailure) return error as RequestFailure;
    throw error;
  }
}
