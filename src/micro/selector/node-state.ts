// What was marked of one node, and whether it is left alone: a node that does not answer gets no calls for a while, then
// one call tries it. If that goes well all is forgotten, else the node rests twice as long.

import { backoffDelayMs } from "../../base/async/backoff.ts";
import { Status, type StatusCode } from "../../base/status.ts";
import { hashText } from "../../base/text/hash-text.ts";
import type { ServiceNode } from "../registry/registry.ts";
import type { Mark } from "./selector.ts";
import type { Candidate } from "./strategies.ts";

const rest = { initialMs: 1_000, maxMs: 30_000 } as const;
/** Whoever tries a node may never say how that went; then somebody else tries. */
const trialMs = 5_000;
const maxFailures = 5;
/** A failure counts as an answer that took so long: else those who fail fast would seem the best. */
const failureLatencyMs = 1_000;
/** How far back the average of latencies reaches. */
const latencyWindowMs = 5_000;

/** Failures that may be the node's. All others are answers, which only a living node gives. */
const faults: ReadonlySet<StatusCode> = new Set([
  Status.UNKNOWN,
  Status.DEADLINE_EXCEEDED,
  Status.RESOURCE_EXHAUSTED,
  Status.INTERNAL,
  Status.DATA_LOSS,
]);

export class NodeState implements Candidate {
  /** As it was registered last. */
  node: ServiceNode;
  readonly idHash: number;
  /** False when the registry has dropped it since: a call that is tried again does not go there. */
  isListed = true;
  callsUnderWay = 0;
  latencyMs: number | undefined;
  latencyAtMs = 0;
  chosenAt = 0;
  #failuresInRow = 0;
  #rests = 0;
  #restsUntilMs = 0;
  #isTried = false;

  constructor(node: ServiceNode) {
    this.node = node;
    this.idHash = hashText(node.id);
  }

  isResting(nowMs: number): boolean {
    return nowMs < this.#restsUntilMs;
  }

  /** The node is given to a call, as the `turn`th of all. */
  choose(turn: number, nowMs: number): void {
    this.chosenAt = turn;
    if (this.#rests === 0 || this.isResting(nowMs)) return;
    this.#isTried = true;
    this.#restsUntilMs = nowMs + trialMs;
  }

  mark(mark: Mark, nowMs: number): void {
    if (mark.type === "started") {
      this.callsUnderWay++;
      return;
    }
    // After a reset, calls end whose start was forgotten.
    this.callsUnderWay = Math.max(0, this.callsUnderWay - 1);
    const code = mark.error?.code ?? Status.OK;
    if (code === Status.CANCELLED) return; // By the caller, which says nothing of the node.
    if (code === Status.UNAVAILABLE || faults.has(code)) {
      this.#measured(Math.max(failureLatencyMs, mark.latencyMs), nowMs);
      this.#failed(code, nowMs);
    } else {
      this.#measured(mark.latencyMs, nowMs);
      this.#answered();
    }
  }

  #failed(code: StatusCode, nowMs: number): void {
    this.#failuresInRow++;
    const isEnough = code === Status.UNAVAILABLE || this.#failuresInRow >= maxFailures;
    if (isEnough || this.#isTried) this.#rest(nowMs);
  }

  #answered(): void {
    this.#failuresInRow = 0;
    this.#rests = 0;
    this.#restsUntilMs = 0;
    this.#isTried = false;
  }

  #rest(nowMs: number): void {
    // All calls that were under way fail at once when a process dies; that is one reason to rest, not many.
    if (this.isResting(nowMs) && !this.#isTried) return;
    this.#isTried = false;
    this.latencyMs = undefined; // Whoever comes back may be another process.
    this.#restsUntilMs = nowMs + backoffDelayMs(rest, this.#rests);
    this.#rests++;
  }

  #measured(latencyMs: number, nowMs: number): void {
    const share = 1 - Math.exp(-Math.max(1, nowMs - this.latencyAtMs) / latencyWindowMs);
    const before = this.latencyMs ?? latencyMs;
    this.latencyMs = before + (latencyMs - before) * share;
    this.latencyAtMs = nowMs;
  }
}
