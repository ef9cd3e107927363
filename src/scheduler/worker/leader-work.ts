// Work that one of all instances does at a time: campaigns, works while it leads, and campaigns again when the leadership
// is lost, until the worker stops or the work is done.

import { bindListeners } from "../../base/async/call-signal.ts";
import { LenientRules } from "../../base/options/lenient-rules.ts";
import { Kind } from "../../base/options/option-rules.ts";
import { leaseSecondsOf } from "../../base/options/ttl.ts";
import type { Client } from "../../client/client.ts";
import { hasReason, isDeadlineExceeded, isUnavailable } from "../../client/errors.ts";
import type { Comparison } from "../../client/kv/compare.ts";
import type { Leadership } from "../../client/recipes/election.ts";
import type { Clock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";

export interface Term {
  /** Aborts when the leadership is lost, and when the worker stops: end the work then, others begin theirs. */
  readonly signal: AbortSignal;
  /** Higher for every later leader: a fencing token. */
  readonly revision: number;
  /** A condition for transactions that must not come through after the leadership is lost. */
  readonly isOurs: Comparison;
}

export interface LeadOptions {
  /** So long others wait after this process was killed; rounded up to whole seconds. Default 15,000. */
  readonly ttlMs?: number;
  /** @deprecated Use `ttlMs`. */
  readonly ttlSeconds?: number;
}

export interface LeaderWorkOptions extends LeadOptions {
  readonly name: string;
  /** Who we are, for those who look at the election. */
  readonly candidate: string;
  readonly signal: AbortSignal;
  /** The store can not be reached; it is tried again until it can. Told once for each time. */
  readonly onWaiting: (error: unknown) => void;
}

export const leadRules = new LenientRules<LeadOptions>("worker.lead", {
  ttlMs: Kind.duration,
  ttlSeconds: Kind.number,
});

const ttlSeconds = 15;
const retryMs = 1_000;

/** Rejects when the work does, or when the store refuses it for good. */
export async function leadUntilDone(
  options: LeaderWorkOptions,
  work: (term: Term) => unknown,
  dependencies: { readonly client: Client; readonly clock: Clock },
): Promise<void> {
  const { signal, name, candidate } = options;
  const ttlMs = leaseSecondsOf(options, ttlSeconds) * 1000;
  const election = dependencies.client.election(name);
  let isWaiting = false;
  while (!signal.aborted) {
    let leadership: Leadership;
    try {
      leadership = await election.campaign(candidate, { ttlMs, signal });
    } catch (error) {
      if (signal.aborted) return;
      if (!mayPass(error)) throw error;
      if (!isWaiting) options.onWaiting(error);
      isWaiting = true;
      await delay(dependencies.clock, retryMs);
      continue;
    }
    isWaiting = false;
    if (await workWhileLeading(leadership, signal, work)) return;
  }
}

/** False when the leadership was lost before the work was done. */
async function workWhileLeading(
  leadership: Leadership,
  stop: AbortSignal,
  work: (term: Term) => unknown,
): Promise<boolean> {
  const signal = bindListeners(AbortSignal.any([leadership.signal, stop]));
  try {
    await work({ signal, revision: leadership.revision, isOurs: leadership.isOurs });
    return !leadership.signal.aborted;
  } catch (error) {
    // What fails because it was called off has not failed.
    if (!signal.aborted) throw error;
    return false;
  } finally {
    // Out of reach, the lease ends by itself.
    await leadership.resign().catch(() => undefined);
  }
}

function mayPass(error: unknown): boolean {
  return isUnavailable(error) || isDeadlineExceeded(error) || hasReason(error, "leaseLost");
}
