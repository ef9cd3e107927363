// Defines the events and batches that a watch delivers.

import { Event_EventType as EventType, type Event as WireEvent } from "../../wire/generated/kv.ts";
import type { KeyValue } from "../kv/key-value.ts";
import type { Keyspace } from "../kv/keyspace.ts";
import type { ResponseHeader } from "../kv/results.ts";

/** A change to one key. */
export interface WatchEvent {
  /** Whether the key was written or removed. An expiry counts as "delete". */
  readonly type: "put" | "delete";
  /**
   * The pair after the change. For a deletion, it has only the key and the revision of the
   * deletion.
   */
  readonly kv: KeyValue;
  /**
   * The pair before the change, if `prevKv` was set. It is also undefined if the history was
   * compacted at exactly this event's revision before the event was sent.
   */
  readonly previous: KeyValue | undefined;
  /** The revision of the change. The events of one transaction share it. */
  readonly revision: number;
}

/** Events that arrived together, in order. A revision is never split across batches. */
export interface WatchBatch {
  /** The member that responded, and the store's revision at that time. */
  readonly header: ResponseHeader;
  /** The changes, oldest first. */
  readonly events: readonly WatchEvent[];
  /** Everything up to and including this revision has been delivered. */
  readonly revision: number;
  /** True if the batch has no events and only reports the watch's revision. */
  readonly progress: boolean;
}

export function watchEvent(wire: WireEvent, keyspace: Keyspace): WatchEvent | undefined {
  if (!wire.kv) return undefined;
  return {
    type: wire.type === EventType.DELETE ? "delete" : "put",
    kv: keyspace.keyValue(wire.kv),
    previous: wire.prevKv && keyspace.keyValue(wire.prevKv),
    revision: wire.kv.modRevision,
  };
}
