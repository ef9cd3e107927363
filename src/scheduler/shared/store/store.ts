// The minimal key-value interface that the scheduler needs. It is implemented for Portal and etcd,
// and by an in-memory model for the simulator. Keys are strings. Values are bytes, usually JSON.

import type { Duplex } from "node:stream";
import type { Logger } from "../../../base/log/logger.ts";
import { Status } from "../../../base/status.ts";
import type { Party } from "../../../client/client.ts";
import { PortalError } from "../../../client/index.ts";
import type { Entry, KeySource, Snapshot } from "../../../client/watch/key-source.ts";
import type { Clock } from "../../../io/time/clock.ts";

export type { Entry, KeyChange, Snapshot } from "../../../client/watch/key-source.ts";

export type Condition =
  | { readonly missing: string }
  | { readonly key: string; readonly createRevision: number }
  | { readonly key: string; readonly modRevision: number };

export type Change =
  | { readonly put: string; readonly value: string | Uint8Array; readonly lease?: bigint }
  | { readonly delete: string };

/** Holds while `key` is as it was read: at the revision of `entry`, or missing without one. */
export function unchangedKey(key: string, entry: Entry | undefined): Condition {
  return entry ? unchangedEntry(entry) : { missing: key };
}

export function unchangedEntry({ key, modRevision }: Entry): Condition {
  return { key, modRevision };
}

export function putJson(key: string, record: object): Change {
  return { put: key, value: JSON.stringify(record) };
}

/** What a background task needs to work on the store. `Used` names the methods that it calls. */
export interface StoreDependencies<Used extends keyof Store = keyof Store> {
  readonly store: Pick<Store, Used>;
  readonly clock: Clock;
  readonly log: Logger;
}

export interface Commit {
  /** False if a condition failed, in which case nothing was changed. */
  readonly committed: boolean;
  readonly revision: number;
}

/** A lease that is renewed automatically until it is released or lost. */
export interface StoreLease {
  readonly id: bigint;
  readonly ttlMs: number;
  /**
   * The lease is guaranteed to last until this time on the local clock. Each renewal advances it.
   */
  readonly safeUntilMs: number;
  /**
   * Aborts when the store reports that the lease has ended, or when its TTL passes without a
   * renewal.
   */
  readonly lost: AbortSignal;
  /**
   * Renews the lease immediately, in addition to the automatic renewals. Rejects with the store's
   * error.
   */
  renew(): Promise<void>;
  /**
   * Stops renewing without revoking. Another process can resume the lease by its id until it
   * expires.
   */
  release(): void;
  revoke(): Promise<void>;
}

/**
 * What differs if a server does part of the work for a client that it does not trust. Transfer is
 * such a server (tokens/token-client.ts). A direct connection to the store has none of these members.
 */
interface DelegatedOperations {
  /** The only app that the client sees. The code that it uploads is stored under this name. */
  readonly app?: string | undefined;
  /** Whether the server adds the steps of `pinArtifact` to each commit of a worker. */
  readonly pinsArtifacts?: boolean | undefined;
  /** Replaces `readWhy`, because placement also depends on the other apps. */
  readWhy?<View>(worker: string): Promise<View>;
  /** Replaces `queryAgent`, because the client cannot hold the request's lease. */
  queryAgent?(query: object, signal: AbortSignal): AsyncGenerator<Uint8Array, void>;
  /** Replaces `connectConsole`, because the client cannot reach the agents. */
  connectConsole?(worker: string): Promise<Duplex>;
}

export interface SoleMember {
  readonly term: number;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly hasLearners: boolean;
}

/** The result of winning an election. */
export interface Leadership {
  /**
   * A condition that holds as long as this process leads. Add it to every transaction that only the
   * leader may commit.
   */
  readonly isOurs: Condition;
  readonly lost: AbortSignal;
  resign(): Promise<void>;
}

/**
 * Every call rejects with a PortalError if the store does not respond in time. A commit may then
 * have been applied or not. The store that Transfer serves rejects with a ControlError instead.
 */
export interface Store extends KeySource, DelegatedOperations {
  /**
   * Reads up to 100 exact keys at one revision, and omits missing ones. It needs no permission for
   * other keys.
   */
  readKeys(keys: readonly string[]): Promise<Snapshot>;
  /**
   * Commits atomically. A transaction has at most `maxCommitSteps` conditions and changes in total,
   * and changes each key at most once.
   */
  commit(conditions: readonly Condition[], changes: readonly Change[]): Promise<Commit>;
  grantLease(ttlMs: number): Promise<StoreLease>;
  /** Resumes renewing the lease of an earlier process. Returns undefined if it has expired. */
  resumeLease(id: bigint): Promise<StoreLease | undefined>;
  /** Whether anonymous clients may read, which is the case while authentication is off. */
  allowsAnonymous(): Promise<boolean>;
  /** Returns the size and quota of the database, or undefined if this client cannot learn them. */
  readSpace?(): Promise<{ readonly usedBytes: number; readonly quotaBytes: number } | undefined>;
  /** Returns what the store lacks if it refuses writes for lack of space. Never rejects. */
  readShortage?(): Promise<"disk" | "quota" | undefined>;
  /** Describes the only voter. Returns undefined if there are several, or the store hides them. */
  readSoleMember?(): Promise<SoleMember | undefined>;
  /** Returns a store with the same permissions, whose calls name `party` in the audit log. */
  onBehalfOf?(party: Party): Store;
  /** Waits until elected. Rejects when `signal` aborts. */
  campaign(name: string, value: string, signal: AbortSignal): Promise<Leadership>;
}

/** Maximum number of conditions and changes in a transaction. etcd allows 128 of each. */
export const maxCommitSteps = 100;

/** Throws INVALID_ARGUMENT if a transaction exceeds `maxCommitSteps` or changes a key twice. */
export function checkCommit(conditions: readonly Condition[], changes: readonly Change[]): void {
  const steps = conditions.length + changes.length;
  if (steps > maxCommitSteps) {
    const text = `A transaction has ${steps} conditions and changes, but the limit is ${maxCommitSteps}. Split it`;
    throw new PortalError(Status.INVALID_ARGUMENT, text, { notExecuted: true });
  }
  const seen = new Set<string>();
  for (const change of changes) {
    const key = "put" in change ? change.put : change.delete;
    if (seen.has(key)) {
      const text = `A transaction changes ${key} twice, but each key may be changed only once`;
      throw new PortalError(Status.INVALID_ARGUMENT, text, { notExecuted: true });
    }
    seen.add(key);
  }
}
