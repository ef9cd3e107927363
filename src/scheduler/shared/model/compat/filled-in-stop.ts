// Releases up to 0.4.0 fill in `whenCutOff: stop` wherever the field is missing. Such a value cannot
// be told from one that a user wrote, so it applies. It must not count as a change, though.

import { needsGeneration } from "../spec-changes.ts";
import type { RequestedSpec } from "../worker-spec.ts";

/**
 * Keeps the stored `stop` for a complete request that omits the field and restarts nothing
 * otherwise. An unchanged file then stays unchanged, and gets the default with its next change.
 */
export function withStoredStop<Spec extends RequestedSpec>(
  requested: Spec,
  stored: RequestedSpec,
): Spec {
  if (requested.whenCutOff !== undefined || stored.whenCutOff !== "stop") return requested;
  const kept = { ...requested, whenCutOff: stored.whenCutOff };
  // The request of a deploy token gets `isolated` only when it is committed.
  return needsGeneration({ isolated: stored.isolated, ...kept }, stored) ? requested : kept;
}

/** Removes the `stop` that an earlier command line adds when it writes `stored` back. */
export function withoutAddedStop<Spec extends RequestedSpec>(
  sent: Spec,
  stored: RequestedSpec,
): Spec {
  const isAdded = sent.whenCutOff === "stop" && stored.whenCutOff === undefined;
  return isAdded && needsGeneration(sent, stored) ? { ...sent, whenCutOff: undefined } : sent;
}
