// What the server says under an address, kept up to date. The last answer stays on the screen while the next one comes,
// also when the page has been elsewhere meanwhile: nothing flickers. Nobody asks while the page is hidden.

import { useCallback, useEffect, useRef, useState } from "preact/hooks";
import { keepAnswer, keptAnswer } from "./kept-answers.ts";
import { RequestFailure, request } from "./request.ts";

const retryMs = 2_000;
/** Between two loads of what changes all the time. */
const gapMs = 300;

export interface Resource<Value> {
  readonly value: Value | undefined;
  /** Of the last try; `value` may be there all the same, and old. */
  readonly failure: RequestFailure | undefined;
  reload(): void;
}

/** For what grows: asks only for what is new, and adds it to what is there. */
export interface Growing<Value> {
  readonly addressAfter: (known: Value) => string;
  readonly add: (known: Value, news: Value) => Value;
}

/**
 * `intervalMs` 0: only once, and when `reload` is called. An undefined address asks for nothing. `growing` must stay the
 * same object.
 */
export function useResource<Value>(
  url: string | undefined,
  intervalMs = 0,
  growing?: Growing<Value>,
): Resource<Value> {
  const [, redraw] = useState(0);
  const [failure, setFailure] = useState<RequestFailure>();
  const shown = useRef<string | undefined>(undefined);
  const loadAgain = useRef<() => void>(() => {});
  useEffect(() => {
    if (url === undefined) return;
    const controller = new AbortController();
    const { signal } = controller;
    let timer: ReturnType<typeof setTimeout> | undefined;
    let [isLoading, isOld] = [false, false];
    const load = async () => {
      // What changes all the time is asked for again and again, but one after the other: else nothing would ever come.
      isOld = isLoading;
      if (isLoading || (document.hidden && shown.current === url)) return;
      clearTimeout(timer);
      isLoading = true;
      const problem = await loadOnce<Value>(url, growing, signal);
      isLoading = false;
      if (signal.aborted) return;
      shown.current = url;
      setFailure(problem);
      redraw((count) => count + 1);
      const isPassing = problem?.code === "offline" || problem?.code === "unavailable";
      const waitMs = isOld ? gapMs : intervalMs || (isPassing ? retryMs : 0);
      if (waitMs > 0) timer = setTimeout(load, waitMs);
    };
    const onVisible = () => {
      if (!document.hidden) void load();
    };
    loadAgain.current = load;
    document.addEventListener("visibilitychange", onVisible);
    void load();
    return () => {
      controller.abort();
      clearTimeout(timer);
      document.removeEventListener("visibilitychange", onVisible);
    };
  }, [url, intervalMs, growing]);
  const reload = useCallback(() => loadAgain.current(), []);
  return {
    value: url === undefined ? undefined : keptAnswer<Value>(url),
    failure: url === shown.current ? failure : undefined,
    reload,
  };
}

/** Resolves to what went wrong. */
async function loadOnce<Value>(
  url: string,
  growing: Growing<Value> | undefined,
  signal: AbortSignal,
): Promise<RequestFailure | undefined> {
  try {
    const known = growing && keptAnswer<Value>(url);
    const address = known ? growing.addressAfter(known) : url;
    const answer = await request<Value>("GET", address, undefined, signal);
    if (!signal.aborted) keepAnswer(url, known ? growing.add(known, answer) : answer);
    return undefined;
  } catch (error) {
    if (signal.aborted || error instanceof RequestFailure) return error as RequestFailure;
    throw error;
  }
}
