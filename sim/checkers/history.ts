// The types of a history, which is the record of client calls and their outcomes. The simulator or
// a test with real processes records a history, and the checkers read it.
//
// Keys and values are strings with one character per byte. Clients never put the same value twice,
// so a value identifies the call that wrote it.

export type Step =
  | { readonly kind: "put"; readonly key: string; readonly value: string; readonly lease: bigint }
  | { readonly kind: "delete"; readonly key: string; readonly rangeEnd: string | undefined }
  | { readonly kind: "get"; readonly key: string; readonly rangeEnd: string | undefined };

export type Compare =
  | { readonly target: "modRevision"; readonly key: string; readonly equals: number }
  | { readonly target: "value"; readonly key: string; readonly equals: string };

export type Action =
  /** A Put, DeleteRange or Txn. Runs `success` if all compares hold, and `failure` otherwise. */
  | {
      readonly kind: "write";
      readonly compares: readonly Compare[];
      readonly success: readonly Step[];
      readonly failure: readonly Step[];
    }
  | {
      readonly kind: "read";
      readonly key: string;
      readonly rangeEnd: string | undefined;
      /** The revision to read at, or 0 for the current revision. */
      readonly revision: number;
      readonly isSerializable: boolean;
    }
  | { readonly kind: "compact"; readonly revision: number }
  | { readonly kind: "grant"; readonly lease: bigint; readonly ttlSeconds: number }
  | { readonly kind: "revoke"; readonly lease: bigint }
  | { readonly kind: "keepAlive"; readonly lease: bigint };

export interface ObservedKeyValue {
  readonly key: string;
  readonly value: string;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  readonly lease: bigint;
}

export type StepResult =
  | { readonly kind: "put" }
  | { readonly kind: "delete"; readonly deleted: number }
  | { readonly kind: "get"; readonly kvs: readonly ObservedKeyValue[] };

export type Outcome =
  /** The call completed. `revision` is the revision in the response header. */
  | {
      readonly kind: "ok";
      readonly revision: number;
      readonly succeeded: boolean;
      readonly results: readonly StepResult[];
      /** The TTL in the response to a grant or keepalive. */
      readonly ttlSeconds?: number;
    }
  /** The call definitely had no effect, and cannot take effect later. */
  | { readonly kind: "refused"; readonly reason: string }
  | { readonly kind: "unknown"; readonly reason: string };

export interface Call {
  readonly id: number;
  readonly client: string;
  readonly member: string;
  readonly action: Action;
  /**
   * Position in the total order of all invocations and returns. The times in milliseconds are only
   * for the event log and the lease checker.
   */
  readonly invokedAt: number;
  readonly invokedMs: number;
  readonly returnedAt: number;
  readonly returnedMs: number;
  readonly outcome: Outcome;
}

/** A change to one key, which must be identical on every member. */
export interface ObservedEvent {
  readonly type: "put" | "delete";
  readonly key: string;
  readonly revision: number;
  /** The new key-value pair of a put, or undefined for a delete. */
  readonly kv: ObservedKeyValue | undefined;
}

/** The events that one watch received across all its connections. */
export interface ObservedWatch {
  readonly name: string;
  readonly key: string;
  readonly rangeEnd: string | undefined;
  readonly startRevision: number;
  readonly events: readonly ObservedEvent[];
  /**
   * Revisions that the watch skipped because they were compacted, from `wanted` up to but excluding
   * `resumed`.
   */
  readonly gaps: readonly { readonly wanted: number; readonly resumed: number }[];
  /** The watch must have received every event up to and including this revision. */
  readonly completeUpTo: number;
}

/** A violation of an invariant. */
export interface Violation {
  readonly property: string;
  readonly text: string;
}

export type Report = (violation: Violation) => void;

export function isWithin(key: string, start: string, end: string | undefined): boolean {
  if (end === undefined || end === "") return key === start;
  return key >= start && (end === "\0" || key < end);
}

export function describeAction(action: Action): string {
  switch (action.kind) {
    case "write": {
      const then = action.success.map(describeStep).join(", ");
      if (action.compares.length === 0) return then;
      const when = action.compares.map((c) => `${c.key}.${c.target}=${c.equals}`).join(" and ");
      return `if ${when} then ${then} else ${action.failure.map(describeStep).join(", ") || "nothing"}`;
    }
    case "read": {
      const at = action.revision === 0 ? "" : ` at ${action.revision}`;
      const how = action.isSerializable ? " (serializable)" : "";
      return `get ${describeRange(action.key, action.rangeEnd)}${at}${how}`;
    }
    case "compact":
      return `compact ${action.revision}`;
    case "grant":
      return `grant lease ${action.lease} for ${action.ttlSeconds} s`;
    default:
      return `${action.kind} lease ${action.lease}`;
  }
}

function describeStep(step: Step): string {
  if (step.kind !== "put") return `${step.kind} ${describeRange(step.key, step.rangeEnd)}`;
  return `put ${step.key}=${step.value}${step.lease === 0n ? "" : ` on lease ${step.lease}`}`;
}

function describeRange(key: string, end: string | undefined): string {
  return end === undefined ? key : `[${key}, ${end === "\0" ? "end" : end})`;
}

export function describeOutcome(outcome: Outcome): string {
  if (outcome.kind !== "ok") return `${outcome.kind}: ${outcome.reason}`;
  const results = outcome.results.map((result) => {
    if (result.kind === "put") return "put";
    if (result.kind === "delete") return `${result.deleted} deleted`;
    return `[${result.kvs.map((kv) => `${kv.key}=${kv.value}@${kv.modRevision}`).join(" ")}]`;
  });
  return `ok at ${outcome.revision}${outcome.succeeded ? "" : " (else)"}: ${results.join(", ")}`;
}
