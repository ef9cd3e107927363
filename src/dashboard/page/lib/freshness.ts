// Tracks whether the data on screen is current. A silent event stream looks like an idle one, so the
// page regularly asks its server to confirm that the store has a quorum.

import { useEffect } from "preact/hooks";
import { isPaused, onPauseChange } from "./polling.ts";
import { RequestFailure, request } from "./request.ts";
import { Store } from "./store.ts";

const intervalMs = 2_000;
/** This exceeds the time that the server needs to report a store that hangs. */
const timeoutMs = 10_000;

/** The reason why the last probe failed, in full sentences. */
export const probeProblem = new Store<string | undefined>(undefined);
/** The reason why the current page's event stream delivers no changes. */
export const streamProblem = new Store<string | undefined>(undefined);
/** The browser's time when there was last no problem, or undefined if there has always been one. */
export const confirmedAt = new Store<number | undefined>(undefined);
/** The times of the data on screen that remain from an earlier visit, and have not been loaded again. */
export const keptData = new Store<readonly { readonly at: number }[]>([]);

/** Lists the calling component's data in `keptData`, while `at` is defined. */
export function useKeptData(at: number | undefined): void {
  useEffect(() => {
    if (at === undefined) return;
    const entry = { at };
    keptData.set([...keptData.value, entry]);
    return () => keptData.set(keptData.value.filter((other) => other !== entry));
  }, [at]);
}

/** Starts probing, and returns a function that stops it. */
export function startProbing(): () => void {
  let [isInFlight, isStopped] = [false, false];
  const probe = async () => {
    if (isInFlight || isPaused()) return;
    isInFlight = true;
    const problem = await findProblem();
    isInFlight = false;
    if (isStopped || isPaused()) return;
    if ((problem ?? streamProblem.value) === undefined) confirmedAt.set(Date.now());
    probeProblem.set(problem);
  };
  const timer = setInterval(probe, intervalMs);
  const stopListening = onPauseChange(probe);
  void probe();
  return () => {
    isStopped = true;
    clearInterval(timer);
    stopListening();
    probeProblem.set(undefined);
  };
}

async function findProblem(): Promise<string | undefined> {
  try {
    await request("GET", "/api/cluster/quorum", undefined, AbortSignal.timeout(timeoutMs));
    return undefined;
  } catch (error) {
    if (!(error instanceof RequestFailure)) return "The dashboard server does not respond.";
    if (error.code === "signed-out") return undefined;
    // The client's own message describes the probe's call, which means nothing to the user.
    const cause = error.code === "unavailable" ? "The store is unavailable." : error.message;
    return `${cause} ${error.hint ?? ""}`;
  }
}
