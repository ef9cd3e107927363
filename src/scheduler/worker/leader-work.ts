// Runs work on one instance at a time. It campaigns, runs the work while it leads, and campaigns
// again if leadership is lost, until the work finishes or the worker stops.

import { bindListeners } from "../../base/async/call-signal.ts";
import { Kind, OptionRules } from "../../base/options/option-rules.ts";
import { leaseSecondsOf } from "../../base/options/ttl.ts";
import type { Client } from "../../client/client.ts";
import { hasReason, isDeadlineExceeded, isUnavailable } from "../../client/errors.ts";
import type { Comparison } from "../../client/kv/compare.ts";
import type { Leadership } from "../../client/recipes/election.ts";
import type { Clock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";

/** One period of leadership, which the work of `worker.lead` receives. */
export interface Term {
  /**
   * Aborts when leadership is lost or the worker is stopping. Stop the work then, because another
   * process is about to take over.
   */
  readonly signal: AbortSignal;
  /** A fencing token. Each later leader has a higher revision. */
  readonly revision: number;
  /**
   * A comparison that holds only during this term. Add it to transactions that must fail once
   * leadership is lost.
   */
  readonly isOurs: Comparison;
}

/** Controls how soon another instance replaces a dead leader in `worker.lead`. */
export interface LeadOptions {
  /**
   * TTL of the leader's lease, which is how long other candidates wait if this process is killed.
   * It is rounded up to whole seconds. Default 15,000.
   */
  readonly ttlMs?: number;
  /** @deprecated Use `ttlMs`. */
  readonly ttlSeconds?: number;
}

export interface LeaderWorkOptions extends LeadOptions {
  readonly name: string;
  /** This candidate's name, which observers of the election see. */
  readonly candidate: string;
  readonly signal: AbortSignal;
  /**
   * Called once for each period in which the store is unreachable. The campaign is retried until it
   * succeeds.
   */
  readonly onWaiting: (error: unknown) => void;
}

export const leadRules = new OptionRules<LeadOptions>("worker.lead", {
  ttlMs: Kind.duration,
  ttlSeconds: Kind.number,
});

const ttlSeconds = 15;
const retryMs = 1_000;

/**
 * Runs `work` as the leader. Rejects if the work fails, or if the campaign fails with a permanent
 * error.
 */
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
      if (!isTransient(error)) throw error;
      if (!isWaiting) options.onWaiting(error);
      isWaiting = true;
      await delay(dependencies.clock, retryMs);
      continue;
    }
    isWaiting = false;
    if (await workWhileLeading(leadership, signal, work)) return;
  }
}

/** Runs the work for one term. Returns false if it was interrupted before it finished. */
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
    // An error after the signal has aborted is a result of the cancellation, not a failure.
    if (!signal.aborted) throw error;
    return false;
  } finally {
    // If the store is unreachable, the lease simply expires.
    await leadership.resign().catch(() => undefined);
  }
}

function isTransient(error: unknown): boolean {
  return isUnavailable(error) || isDeadlineExceeded(error) || hasReason(error, "leaseLost");
}
