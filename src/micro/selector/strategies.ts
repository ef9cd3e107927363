// How one of several nodes is chosen: pure functions of what is known about the nodes. What a strategy has to remember
// (whose turn it is, how fast a node answers) stands in the nodes' own records, so nothing is lost between two calls.

import { hashText, mixBits } from "../../base/text/hash-text.ts";
import type { ServiceNode } from "../registry/registry.ts";

/** A node that may be chosen, and what was marked of it. */
export interface Candidate {
  readonly node: ServiceNode;
  readonly callsUnderWay: number;
  /** Moving average over the calls that went well; undefined before the first. */
  readonly latencyMs: number | undefined;
  /** When the average was last brought up to date, by the selector's clock. */
  readonly latencyAtMs: number;
  /** Grows with every choice: the smallest has waited longest. 0: never chosen. */
  readonly chosenAt: number;
  /** Of the node's id; see `hashText`. */
  readonly idHash: number;
}

export interface StrategyContext {
  readonly nowMs: number;
  /** A number in [0, 1). */
  readonly random: () => number;
  /** Of the call, where it has one. */
  readonly key: string | undefined;
}

/** Returns one of `candidates`, of which there is at least one. Must not keep them. */
export type Strategy = <C extends Candidate>(
  candidates: readonly C[],
  context: StrategyContext,
) => C;

export type StrategyName = "random" | "roundRobin" | "leastLoaded" | "latency" | "hash";

/** After this time without a call a node seems e times as fast as it was: so the slow ones are tried again. */
const forgetLatencyMs = 10_000;

const random: Strategy = (candidates, context) => draw(candidates, context);

/** Whoever has waited longest: goes on where it was, whatever nodes come, go or are passed over. */
const roundRobin: Strategy = (candidates) => least(candidates, ({ chosenAt }) => chosenAt);

/** The less busy of two that are drawn: nearly as even as looking at all, and no two callers rush to the same node. */
const leastLoaded: Strategy = (candidates, context) =>
  lesserOfTwo(candidates, context, ({ callsUnderWay }) => callsUnderWay);

/** Of two that are drawn, the one that will probably answer first: by its latency, and by how many wait there already. */
const latency: Strategy = (candidates, context) =>
  lesserOfTwo(candidates, context, ({ latencyMs, latencyAtMs, callsUnderWay }) => {
    // Nobody knows it: one call finds out, and the others wait for what it finds.
    if (latencyMs === undefined) return callsUnderWay === 0 ? 0 : Number.MAX_VALUE;
    const idleMs = context.nowMs - latencyAtMs;
    return latencyMs * Math.exp(-idleMs / forgetLatencyMs) * (callsUnderWay + 1);
  });

/**
 * The node that a key's hash gives most weight (rendezvous hashing). When a node goes, its keys are spread over the others and no
 * other key moves; a new one takes an equal share from each. A call without a key goes anywhere.
 */
const hash: Strategy = (candidates, context) => {
  if (context.key === undefined) return draw(candidates, context);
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

function draw<C>(candidates: readonly C[], { random }: StrategyContext): C {
  return candidates[Math.floor(random() * candidates.length)] as C;
}

/** Two different ones are drawn, so that of two nodes the better one is always found. */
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
