// The load, latency and health of one node. A failing node is ejected for a while and then gets one
// trial call. A success clears its failures, and another failure doubles the ejection time.

import { backoffDelayMs } from "../../base/async/backoff.ts";
import { Status, type StatusCode } from "../../base/status.ts";
import { hashText } from "../../base/text/hash-text.ts";
import type { ServiceNode } from "../registry/registry.ts";
import type { Mark } from "./selector.ts";
import type { Candidate } from "./strategies.ts";

const ejectionBackoff = { initialMs: 1_000, maxMs: 30_000 } as const;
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
  #consecutiveFailures = 0;
  #ejections = 0;
  #ejectedUntilMs = 0;
  #isOnTrial = false;

  constructor(node: ServiceNode) {
    this.node = node;
    this.idHash = hashText(node.id);
  }

  isEjected(nowMs: number): boolean {
    return nowMs < this.#ejectedUntilMs;
  }

  /** Records that the node was chosen. `turn` is the selector's running count of choices. */
  choose(turn: number, nowMs: number): void {
    this.chosenAt = turn;
    if (this.#ejections === 0 || this.isEjected(nowMs)) return;
    this.#isOnTrial = true;
    this.#ejectedUntilMs = nowMs + trialMs;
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
      this.#recordLatency(Math.max(failureLatencyMs, mark.latencyMs), nowMs);
      this.#recordFailure(code, nowMs);
    } else {
      this.#recordLatency(mark.latencyMs, nowMs);
      this.#recordSuccess();
    }
  }

  #recordFailure(code: StatusCode, nowMs: number): void {
    this.#consecutiveFailures++;
    const isEnough = code === Status.UNAVAILABLE || this.#consecutiveFailures >= maxFailures;
    if (isEnough || this.#isOnTrial) this.#eject(nowMs);
  }

  #recordSuccess(): void {
    this.#consecutiveFailures = 0;
    this.#ejections = 0;
    this.#ejectedUntilMs = 0;
    this.#isOnTrial = false;
  }

  #eject(nowMs: number): void {
    // All in-flight calls fail together when a process dies. Count them as one ejection.
    if (this.isEjected(nowMs) && !this.#isOnTrial) return;
    this.#isOnTrial = false;
    this.latencyMs = undefined; // The node may come back as a different process.
    this.#ejectedUntilMs = nowMs + backoffDelayMs(ejectionBackoff, this.#ejections);
    this.#ejections++;
  }

  #recordLatency(latencyMs: number, nowMs: number): void {
    const share = 1 - Math.exp(-Math.max(1, nowMs - this.latencyAtMs) / latencyWindowMs);
    const before = this.latencyMs ?? latencyMs;
    this.latencyMs = before + (latencyMs - before) * share;
    this.latencyAtMs = nowMs;
  }
}
