// What the watch hub needs from the store: batches of events as they happen, and the history to read them
// again. Structural types, so that the hub can be tested on a plain array.

/** One change of one key. */
export interface WatchableEvent {
  /** 0: put, 1: delete (the numbers of mvccpb.Event). */
  readonly type: 0 | 1;
  /** The key with one char per byte. */
  readonly keyText: string;
  /** Main revision. */
  readonly main: number;
  /** Position within the revision. */
  readonly sub: number;
  /** Encoded mvccpb.KeyValue; of a delete it holds the key and mod_revision alone. */
  readonly kv: Uint8Array;
  /** Whether the key was live before. */
  readonly replaces?: boolean;
  /** Encoded KeyValue before the change; undefined when there was none or it is compacted. May be computed on access. */
  readonly prevKv?: Uint8Array | undefined;
}

/** All changes of one revision, in the order in which they were made. */
export interface WatchableBatch {
  readonly revision: number;
  readonly events: readonly WatchableEvent[];
}

/** Events in order, up to but without `nextRevision`. */
export interface EventChunk {
  readonly events: readonly WatchableEvent[];
  readonly nextRevision: number;
  /** Above 0: the events of `nextRevision` before this sub-revision are among them as well. */
  readonly nextSub?: number;
}

/** The past, as the store keeps it. */
export interface EventHistory {
  readonly currentRevision: number;
  /** Events before this revision are gone; those of it are still there. */
  readonly compactRevision: number;
  /**
   * About `limitBytes` of the events from `revision` on. Without `sub` they are whole revisions, at least one. With it
   * they may end within a revision; to go on from there gives no more than the rest of that one.
   */
  eventsSince(
    revision: number,
    limitBytes: number,
    sub?: number,
  ): EventChunk | { readonly error: "compacted" };
}

export interface HoldableHistory extends EventHistory {
  /** Compactions beyond `revision` free nothing until the result is called. */
  hold(revision: number): () => void;
  /** `isHeld`: the caller has a hold at or before `revision`, and may read events that are compacted but not freed. */
  eventsSince(
    revision: number,
    limitBytes: number,
    sub?: number,
    isHeld?: boolean,
  ): ReturnType<EventHistory["eventsSince"]>;
}
