// Agreement between the instances of a service: one at a time holds a lock, one at a time leads. Whoever loses what it
// has is told by a signal; hand it to the work.

import { typeName } from "../../base/encoding/to-bytes.ts";
import { hint } from "../../base/options/lenient-rules.ts";
import { Kind } from "../../base/options/option-rules.ts";
import { Status, StatusError } from "../../base/status.ts";
import { PartRules } from "../part-rules.ts";

export interface SyncOptions {
  /** Stops waiting. */
  readonly signal?: AbortSignal;
  /** So long a holder that dies or is cut off keeps it. Default 10,000. */
  readonly ttlMs?: number;
  /** @deprecated Use `ttlMs`. */
  readonly ttlSeconds?: number;
}

export interface SyncLock extends AsyncDisposable {
  readonly name: string;
  /** False once it was given back or lost. */
  readonly held: boolean;
  /** Aborts when it is lost. */
  readonly signal: AbortSignal;
  /** Higher for every later holder: what is guarded can refuse an earlier one by it. */
  readonly revision: number;
  /** Gives it back; the next in line has it at once. */
  unlock(): Promise<void>;
}

export interface SyncLeadership extends AsyncDisposable {
  readonly held: boolean;
  /** Aborts when it is lost. */
  readonly signal: AbortSignal;
  /** Higher for every later leader. */
  readonly revision: number;
  /** Stands down; the next candidate leads. */
  resign(): Promise<void>;
}

export interface Sync {
  /** "memory", "portal". */
  readonly name: string;
  /** Waits for its turn, in the order of asking. Rejects when the signal aborts. */
  lock(name: string, options?: SyncOptions): Promise<SyncLock>;
  /** The lock, or undefined at once when somebody else has it. */
  tryLock(name: string, options?: SyncOptions): Promise<SyncLock | undefined>;
  /** Stands for leader of `name`, and waits until it is elected. `candidate` says who it is. */
  lead(name: string, candidate: string, options?: SyncOptions): Promise<SyncLeadership>;
  /** Who leads: what the leader said when it stood. Undefined while nobody does. */
  leader(name: string): Promise<string | undefined>;
  close(): Promise<void>;
}

export const syncRules = new PartRules<SyncOptions>(
  "lock and lead",
  { signal: Kind.signal, ttlMs: Kind.timeout, ttlSeconds: Kind.number },
  { timeoutMs: hint("give signal: AbortSignal.timeout(ms)") },
);

/** Throws INVALID_ARGUMENT for what is no name: all who gave such a one would share "undefined" or "[object Object]". */
export function keyOf(kind: "lock" | "leader", name: string): string {
  if (name !== undefined && name !== null && !/^\[object \w+\]$/.test(name))
    return `${kind}/${name}`;
  const text = `Cannot use ${typeName(name)} as the name of a ${kind}: give text`;
  throw new StatusError(Status.INVALID_ARGUMENT, text, { notExecuted: true });
}
