// Runs a search as a series of bounded requests. It pauses after a page of matches, when the user
// stops it and when a request fails, and can be resumed from each of these states.

import { useEffect, useRef, useState } from "preact/hooks";
import type { SearchMatch, SearchView } from "../../api.ts";
import { RequestFailure, request, withQuery } from "../lib/request.ts";
import type { KeyListing } from "./key-listing.ts";

const matchesPerPage = 100;
/** The search cannot be resumed once it has this many matches. */
export const maxMatches = 2_000;

export interface SearchState {
  readonly phase: "running" | "paused" | "done";
  readonly matches: readonly SearchMatch[];
  readonly scanned: number;
  readonly skippedSecrets: number;
  readonly skippedCode: number;
  readonly total: number | undefined;
  readonly next: string | undefined;
  readonly failure: RequestFailure | undefined;
}

const initial: SearchState = {
  phase: "running",
  matches: [],
  scanned: 0,
  skippedSecrets: 0,
  skippedCode: 0,
  total: undefined,
  next: undefined,
  failure: undefined,
};

/** Starts the search when the component mounts, and cancels it when the component unmounts. */
export function useSearch(listing: KeyListing) {
  const [state, setState] = useState(initial);
  const running = useRef<AbortController | undefined>(undefined);
  const run = (start: SearchState) => {
    running.current?.abort();
    running.current = new AbortController();
    void searchPage(listing, start, running.current.signal, setState);
  };
  useEffect(() => {
    run(initial);
    return () => running.current?.abort();
  }, []);
  return {
    ...state,
    resume: () => run(state),
    restart: () => run(initial),
    // Aborting closes the connection, which makes the server cancel its read from the store.
    stop() {
      running.current?.abort();
      setState((now) => (now.phase === "running" ? { ...now, phase: "paused" } : now));
    },
  };
}

async function searchPage(
  { prefix, search: text, scope }: KeyListing,
  start: SearchState,
  signal: AbortSignal,
  onProgress: (state: SearchState) => void,
): Promise<void> {
  const wanted = Math.min(start.matches.length + matchesPerPage, maxMatches);
  let state: SearchState = { ...start, phase: "running", failure: undefined };
  onProgress(state);
  while (state.phase === "running") {
    const limit = wanted - state.matches.length;
    const url = withQuery("/api/search", { prefix, text, scope, from: state.next, limit });
    try {
      const step = await request<SearchView>("GET", url, undefined, signal);
      const isPageFull = step.matches.length === limit;
      state = {
        ...state,
        phase: step.next === undefined ? "done" : isPageFull ? "paused" : "running",
        matches: [...state.matches, ...step.matches],
        scanned: state.scanned + step.scanned,
        skippedSecrets: state.skippedSecrets + step.skippedSecrets,
        skippedCode: step.skippedCode ?? state.skippedCode,
        total: step.total ?? state.total,
        next: step.next,
      };
    } catch (error) {
      if (error instanceof RequestFailure) state = { ...state, phase: "paused", failure: error };
      else if (!signal.aborted) throw error;
    }
    if (signal.aborted) return;
    onProgress(state);
  }
}
