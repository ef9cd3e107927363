// The load, latency and health of one node. A failing node is ejected for a while and then gets one
// trial call. A success clears its failures, and another failure doubles the ejection time.

import { backoffDelayMs } from "../../base/async/backoff.ts";
import { Status, type StatusCode } from "../../base/status.ts";
import { hashText } from "../../base/text/hash-text.ts";
import type { ServiceNode } from "../registry/registry.ts";
import type { Mark } from "./selector.ts";
import type { Candidate } from "./strategies.ts";

const rest = { initialMs: 1_000, maxMs: 30_000 } as const;
/** If a trial call reports no result within this time, another trial is allowed. */
const trialMs = 5_000;
const maxFailures = 5;
/** A failure counts as at least this latency. Otherwise nodes that fail fast would look best. */
const failureLatencyMs = 1_000;
/** Time constant of the exponentially weighted moving average of latency. */
const latencyWindowMs = 5_000;

/**
 * The codes that may indicate a faulty node. Other errors, except UNAVAILABLE, show that the node
 * is working.
 */
const faults: ReadonlySet<StatusCode> = new Set([
  Status.UNKNOWN,
  Status.DEADLINE_EXCEEDED,
  Status.RESOURCE_EXHAUSTED,
  Status.INTERNAL,
  Status.DATA_LOSS,
]);

export class NodeState implements Candidate {
  /** The node's latest registration. */
  node: ServiceNode;
  readonly idHash: number;
  /** False once the registry has dropped the node, so that retries skip it. */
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

  /** Records that the node was chosen. `turn` is the selector's running count of choices. */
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
    // After a reset, calls may end whose start was not counted.
    this.callsUnderWay = Math.max(0, this.callsUnderWay - 1);
    const code = mark.error?.code ?? Status.OK;
    if (code === Status.CANCELLED) return; // A cancellation says nothing about the node.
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
    // All in-flight calls fail together when a process dies. Count them as one ejection.
    if (this.isResting(nowMs) && !this.#isTried) return;
    this.#isTried = false;
    this.latencyMs = undefined; // The node may come back as a different process.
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
