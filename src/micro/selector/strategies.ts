// Load-balancing strategies. Each is a pure function of the candidates. State such as round-robin
// order and latency is stored with each node, so it persists between calls.

import { hashText, mixBits } from "../../base/text/hash-text.ts";
import type { ServiceNode } from "../registry/registry.ts";

/** A node that may be chosen, with its call statistics. */
export interface Candidate {
  /** The instance as the registry lists it. */
  readonly node: ServiceNode;
  /** The number of this selector's calls that are in flight on the node. */
  readonly callsUnderWay: number;
  /**
   * Moving average of the latency, or undefined if it is not known. A failure counts as at least
   * one second.
   */
  readonly latencyMs: number | undefined;
  /** When the average was last updated, on the selector's clock. */
  readonly latencyAtMs: number;
  /** The sequence number of the last choice of this node, or 0 if it was never chosen. */
  readonly chosenAt: number;
  /** The hash of the node's id, from `hashText`. */
  readonly idHash: number;
}

/** The inputs of a `Strategy` besides the candidates. */
export interface StrategyContext {
  /** The current time on the selector's monotonic clock. */
  readonly nowMs: number;
  /** Returns a random number in [0, 1). */
  readonly random: () => number;
  /** The call's routing key, if any. */
  readonly key: string | undefined;
}

/** Returns one of `candidates`, which is never empty. It must not retain the array. */
export type Strategy = <C extends Candidate>(
  candidates: readonly C[],
  context: StrategyContext,
) => C;

/**
 * A built-in load-balancing strategy. "random" picks any node, and "roundRobin" the least recently
 * chosen one. Of two random nodes, "leastLoaded" picks the one with fewer calls in flight, and
 * "latency" the faster one. "hash" sends calls with the same `key` to the same node.
 */
export type StrategyName = "random" | "roundRobin" | "leastLoaded" | "latency" | "hash";

/**
 * An idle node's latency estimate decays by a factor of e in this time, so that slow nodes are
 * eventually tried again.
 */
const latencyDecayMs = 10_000;

const random: Strategy = (candidates, context) => pickRandom(candidates, context);

/**
 * Picks the least recently chosen node, which keeps the rotation stable when nodes are added,
 * removed or skipped.
 */
const roundRobin: Strategy = (candidates) => least(candidates, ({ chosenAt }) => chosenAt);

/**
 * Picks the less busy of two random nodes (power of two choices). This balances almost as well as a
 * full scan, and keeps clients from herding to one node.
 */
const leastLoaded: Strategy = (candidates, context) =>
  lesserOfTwo(candidates, context, ({ callsUnderWay }) => callsUnderWay);

/** Picks, of two random nodes, the one with the lower latency weighted by its in-flight calls. */
const latency: Strategy = (candidates, context) =>
  lesserOfTwo(candidates, context, ({ latencyMs, latencyAtMs, callsUnderWay }) => {
    // Probe a node of unknown latency with one call at a time.
    if (latencyMs === undefined) return callsUnderWay === 0 ? 0 : Number.MAX_VALUE;
    const idleMs = context.nowMs - latencyAtMs;
    return latencyMs * Math.exp(-idleMs / latencyDecayMs) * (callsUnderWay + 1);
  });

/**
 * Picks a node by rendezvous hashing. When a node leaves, only its own keys move. A new node takes
 * an equal share from each of the others. A call without a key goes to a random node.
 */
const hash: Strategy = (candidates, context) => {
  if (context.key === undefined) return pickRandom(candidates, context);
  const keyHash = hashText(context.key);
  return least(candidates, ({ idHash }) => -mixBits(keyHash ^ idHash));
};

export const strategies: Readonly<Record<StrategyName, Strategy>> = {
  random,
  roundRobin,
  leastLoaded,
  latency,
  hash,
};

function pickRandom<C>(candidates: readonly C[], { random }: StrategyContext): C {
  return candidates[Math.floor(random() * candidates.length)] as C;
}

/**
 * Returns the cheaper of two distinct random candidates. With only two nodes, the better one always
 * wins.
 */
function lesserOfTwo<C extends Candidate>(
  candidates: readonly C[],
  context: StrategyContext,
  costOf: (candidate: C) => number,
): C {
  const first = Math.floor(context.random() * candidates.length);
  if (candidates.length === 1) return candidates[first] as C;
  const step = 1 + Math.floor(context.random() * (candidates.length - 1));
  const one = candidates[first] as C;
  const other = candidates[(first + step) % candidates.length] as C;
  return costOf(other) < costOf(one) ? other : one;
}

function least<C>(candidates: readonly C[], costOf: (candidate: C) => number): C {
  let best = candidates[0] as C;
  let lowest = costOf(best);
  for (let i = 1; i < candidates.length; i++) {
    const candidate = candidates[i] as C;
    const cost = costOf(candidate);
    if (cost < lowest) {
      best = candidate;
      lowest = cost;
    }
  }
  return best;
}
