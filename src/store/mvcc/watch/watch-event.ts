// The interfaces through which the watch hub receives events from the store and rereads them from
// history. They are structural types, so that the hub can be tested against a plain array.

import { isDataLoss } from "../../storage/backend.ts";
import type { Prefetcher } from "../state/prefetcher.ts";

/** One change to one key. */
export interface WatchableEvent {
  /** 0 for a put and 1 for a delete, as in mvccpb.Event. */
  readonly type: 0 | 1;
  /** The key as a latin1 string, with one character per byte. */
  readonly keyText: string;
  /** Main revision. */
  readonly main: number;
  /** Sub-revision: the position of the change within its main revision. */
  readonly sub: number;
  /** The encoded mvccpb.KeyValue. For a delete, it holds only the key and mod_revision. */
  readonly kv: Uint8Array;
  /**
   * The encoded KeyValue before the change, which may be loaded on access. It is undefined if there
   * was none or it has been compacted.
   */
  readonly prevKv?: Uint8Array | undefined;
}

/**
 * Returns `event.prevKv`, or "damaged" if it cannot be read. The caller then leaves the event to a
 * read for one watcher, so that the error reaches neither the write nor the other watchers.
 */
export function previousOf(event: WatchableEvent): Uint8Array | undefined | "damaged" {
  try {
    return event.prevKv;
  } catch (error) {
    if (isDataLoss(error)) return "damaged";
    throw error;
  }
}

/** All changes of one revision, in the order in which they were made. */
export interface WatchableBatch {
  readonly revision: number;
  readonly events: readonly WatchableEvent[];
}

/** Consecutive events, up to but not including `nextRevision`. */
export interface EventChunk {
  readonly events: readonly WatchableEvent[];
  readonly nextRevision: number;
  /** If above 0, the chunk also includes the events of `nextRevision` before this sub-revision. */
  readonly nextSub?: number;
}

/** Read access to the store's past events. */
export interface EventHistory {
  /** Absent if the history is entirely in memory. */
  readonly prefetcher?: Prefetcher | undefined;
  readonly currentRevision: number;
  /** The lowest revision whose events can still be read. */
  readonly compactRevision: number;
  /**
   * Returns about `limitBytes` of events, starting at `revision`. Without `sub`, it returns whole
   * revisions, at least one. With `sub`, the result may end inside a revision. A call that resumes
   * inside a revision returns at most the rest of that revision.
   */
  eventsSince(
    revision: number,
    limitBytes: number,
    sub?: number,
  ): EventChunk | { readonly error: "compacted" };
}

export interface HoldableHistory extends EventHistory {
  /** Set if committed events are missing after `currentRevision`. `eventsSince` then throws. */
  readonly unapplied?: object | undefined;
  /**
   * Prevents compactions beyond `revision` from removing anything until the returned function is
   * called.
   */
  hold(revision: number): () => void;
  /**
   * With `isHeld`, the caller has a hold at or before `revision`, and may read events that are
   * compacted but not yet removed.
   */
  eventsSince(
    revision: number,
    limitBytes: number,
    sub?: number,
    isHeld?: boolean,
  ): ReturnType<EventHistory["eventsSince"]>;
}
