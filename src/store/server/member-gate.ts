// Defines what a member may answer in each state from its start to its shutdown. Every listener
// asks this gate before a request reaches a service (see gated-services.ts and peer-network.ts).
//
// Invariant: until a member is `serving`, it answers nothing from its keys, leases, users or alarms.
//
// Before that, the replica holds an arbitrary prefix of the cluster's history. A new member's is
// empty, so authentication appears to be disabled. A restarted member's lacks what happened while
// it was down, such as a revoked permission. A join that was killed halfway looks like any other
// restart. No local fact tells these apart from a current replica, so all starts are treated alike.
// The state is complete once the member has applied an entry that it proposed during this run,
// because every entry that was committed before the start precedes that one. The entry is the one
// that publishes the member's attributes, as in etcd. A learner can propose it too. A takeover of
// etcd's directory must also have become irreversible, or an acknowledged write could be undone.
//
// A serving member can fall behind again, and then applies the rules that it knows to the data
// that it has. Both advance together, also in a snapshot, and open streams are authorized again
// at each change (see api/auth/callers.ts). A serving member can also lack a leader or be a
// learner. Those conditions depend on the method, and api/cluster-guard.ts handles them.
// api/service-guard.ts does the same for a member that is out of service.
//
// A repair replaces the replica. The member then stops serving, and starts again with the new one.
//
// The gate fails closed. A request is of the kind `call` or `other` unless its path is listed here,
// so a new method, message or endpoint is not served by a starting member.
//
// etcd instead leaves its client port unattended until it is ready. That is just as safe, but a
// probe on that port cannot tell a waiting member from a dead one.

import { ByteBudget } from "../../base/limits/byte-budget.ts";
import type { Clock, Timer } from "../../io/time/clock.ts";
import type { CertificateReport } from "../../wire/certificate-report.ts";
import { leaseMessagePath } from "../../wire/lease-messages.ts";
import { describeDamage, repairReportPath } from "../../wire/repair-report.ts";
import { RepairStatus } from "../member/damage/repair-status.ts";

export type RequestKind =
  /** /livez, /readyz, /health and the repair report. A starting member is alive and not ready. */
  | "health"
  /** /metrics, which describes the process and needs no credentials. */
  | "metrics"
  /** The peer endpoints that members need from each other in order to start. */
  | "bootstrap"
  /** A gRPC call, or a call that a peer forwards. Its sender can try another member. */
  | "call"
  /** A call that would wait on etcd and that its client does not repeat, until the request timeout. */
  | "patient"
  /** Any other HTTP request or native message. Its sender may know only this member. */
  | "other";

/** `wait` holds the request until the member is in a state that serves or refuses it. */
type Verdict = "serve" | "wait" | "refuse";

// biome-ignore format: This is a table.
const verdicts = {
  /** Discovery, a takeover or the replay of the WAL is in progress. There is no replica yet. */
  opening:    { health: "serve",  metrics: "refuse", bootstrap: "refuse", call: "refuse", patient: "wait",   other: "wait" },
  /** Damage was found, and there is no replica until the repair opens the next one. */
  repairing:  { health: "serve",  metrics: "serve",  bootstrap: "refuse", call: "refuse", patient: "wait",   other: "refuse" },
  /** The replica is open, and waits for a leader or for the entries that it lacks. */
  catchingUp: { health: "serve",  metrics: "serve",  bootstrap: "serve",  call: "refuse", patient: "wait",   other: "wait" },
  /** Catching up takes longer than an ordinary election, so there is no telling when it ends. */
  delayed:    { health: "serve",  metrics: "serve",  bootstrap: "serve",  call: "refuse", patient: "wait",   other: "refuse" },
  serving:    { health: "serve",  metrics: "serve",  bootstrap: "serve",  call: "serve",  patient: "serve",  other: "serve" },
  /** The state is still complete. Open connections drain, and long-lived streams are ended. */
  stopping:   { health: "serve",  metrics: "serve",  bootstrap: "serve",  call: "serve",  patient: "serve",  other: "serve" },
  /** The member closes without a complete replica. */
  abandoned:  { health: "refuse", metrics: "refuse", bootstrap: "refuse", call: "refuse", patient: "refuse", other: "refuse" },
} as const satisfies Record<string, Record<RequestKind, Verdict>>;

export type MemberState = keyof typeof verdicts;

const healthPaths = /^\/(health$|(livez|readyz)($|\/))/;
/**
 * The lease endpoints answer only on a leader that has applied an entry of its own term, and
 * /downgrade/enabled makes a linearizable read. The hash serves the initial corruption check.
 */
const bootstrapPaths: ReadonlySet<string> = new Set([
  "/members",
  "/members/hashkv",
  "/version",
  "/downgrade/enabled",
  "/leases",
  "/leases/internal",
  leaseMessagePath,
]);

export function kindOfClientPath(path: string): RequestKind {
  if (healthPaths.test(path) || path === repairReportPath) return "health";
  return path === "/metrics" ? "metrics" : "other";
}

export function kindOfPeerPath(path: string): RequestKind {
  return bootstrapPaths.has(path) ? "bootstrap" : "call";
}

/** A waiting request is charged its size plus this overhead. Beyond the limit, requests are refused. */
const waitingOverheadBytes = 8 * 1024;
const maxWaitingBytes = 32 * 1024 * 1024;
const electionTimeoutsUntilDelayed = 3;

export class MemberGate {
  readonly repairStatus = new RepairStatus();
  /** Lists the certificates in use. Like the repair status, they are reported in every state. */
  certificates: () => readonly CertificateReport[] = () => [];
  readonly #listeners = new Set<() => void>();
  readonly #waiting = new ByteBudget(maxWaitingBytes);
  #state: MemberState = "opening";
  #sendsAway = false;
  #timer: Timer | undefined;

  /** True while the replica is out of service and cannot answer the calls that need the cluster. */
  get sendsAway(): boolean {
    return this.#sendsAway;
  }

  /** True while the member works towards serving, after its start or during a repair. */
  get isStarting(): boolean {
    return !this.serves("call") && this.#state !== "abandoned";
  }

  /** Describes the damage that keeps the member from serving, if there is any. */
  get damage(): string | undefined {
    if (!this.isStarting) return undefined;
    return this.repairStatus.damages.map(describeDamage).join("; ") || undefined;
  }

  serves(kind: RequestKind): boolean {
    return verdicts[this.#state][kind] === "serve";
  }

  /**
   * Calls `decide` once, as soon as the request is served or refused, which may be immediately.
   * Waiting requests are decided in their order of arrival. A request is refused when `signal` aborts.
   */
  admit(
    kind: RequestKind,
    { bytes, signal }: { readonly bytes: number; readonly signal: AbortSignal },
    decide: (isServed: boolean) => void,
  ): void {
    const waits = () => verdicts[this.#state][kind] === "wait" && !signal.aborted;
    const charge = bytes + waitingOverheadBytes;
    if (!waits() || !this.#waiting.tryAcquire(charge)) return decide(this.serves(kind));
    const check = () => {
      if (waits()) return;
      unsubscribe();
      signal.removeEventListener("abort", check);
      this.#waiting.release(charge);
      decide(this.serves(kind));
    };
    const unsubscribe = this.subscribe(check);
    signal.addEventListener("abort", check);
  }

  /** Calls `listener` after each change of state, until the returned function is called. */
  subscribe(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  onOpened(clock: Clock, electionTimeoutMs: number): void {
    this.#enter("catchingUp");
    const delayMs = electionTimeoutsUntilDelayed * electionTimeoutMs;
    this.#timer = clock.setTimer(delayMs, () => this.#enter("delayed"));
  }

  onComplete(): void {
    this.#enter("serving");
  }

  onServiceChanged(sendsAway: boolean): void {
    this.#sendsAway = sendsAway;
    this.#notify();
  }

  onSuspended(): void {
    this.#enter(["stopping", "abandoned"].includes(this.#state) ? "abandoned" : "repairing");
  }

  onClosing(): void {
    this.#enter(this.serves("call") ? "stopping" : "abandoned");
  }

  #enter(state: MemberState): void {
    this.#timer?.cancel();
    this.#state = state;
    if (state !== "serving") this.#sendsAway = false;
    this.#notify();
  }

  #notify(): void {
    // A listener may change the state again, which unsubscribes others.
    for (const listener of [...this.#listeners]) if (this.#listeners.has(listener)) listener();
  }
}
