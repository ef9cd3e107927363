// One client watch at the proxy. It receives events from a broadcast and may be moved to another
// broadcast later. It skips revisions that it has already sent, and applies the client's filters
// and fragment setting.

import { Status, type StatusCode } from "../../base/status.ts";
import { type Event, Event_EventType } from "../../wire/generated/kv.ts";
import {
  type ResponseHeader,
  type WatchCreateRequest,
  WatchCreateRequest_FilterType,
  WatchResponse,
} from "../../wire/generated/rpc.ts";
import { tooLargeRevisionText } from "../../wire/watch-limits.ts";

/** The watch id of responses that concern no particular watch. */
export const noWatchId = -1;
/** Approximate size of the messages sent to a client that allows fragments. */
const fragmentBytes = 1024 * 1024;

/** The parts of a client's stream that its watches use. */
export interface ReceiverStream {
  readonly maxJoinedBytes: number;
  canAccept(receiver: WatchReceiver): boolean;
  send(response: Uint8Array, receiver: WatchReceiver): void;
  /**
   * Reserves memory for a response that is joined from fragments. Returns false if the proxy's
   * budget is used up.
   */
  budget(bytes: number): boolean;
  /** Sends one message that consists of `parts`. */
  sendJoined(parts: readonly Uint8Array[]): void;
  /**
   * Called when a response with events has been sent completely, including all of its fragments.
   */
  onResponseSent(receiver: WatchReceiver): void;
  /** Removes the watch from its session until the client has caught up. */
  park(receiver: WatchReceiver, isLarge: boolean): void;
  forget(receiver: WatchReceiver): void;
  end(code: StatusCode, message: string): void;
}

export interface WatchRange {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
  /** Only watches with the same setting share a broadcast, so that previous values are read only on demand. */
  readonly prevKv: boolean;
}

export class WatchReceiver {
  readonly id: number;
  readonly stream: ReceiverStream;
  readonly #request: WatchCreateRequest;
  /**
   * The first revision that has not been sent, or 0 until the cluster reports where the watch
   * starts.
   */
  #next: number;
  #isCreated = false;
  #hasSentFragment = false;
  /**
   * Encoded events of the fragments received so far, for a client that needs them in one response.
   */
  #joined: Uint8Array[] = [];
  #joinedBytes = 0;
  header: ResponseHeader | undefined;

  constructor(stream: ReceiverStream, id: number, request: WatchCreateRequest) {
    this.stream = stream;
    this.id = id;
    this.#request = request;
    this.#next = request.startRevision;
  }

  get range(): WatchRange {
    const { key, rangeEnd, prevKv } = this.#request;
    return { key, rangeEnd, prevKv };
  }

  get next(): number {
    return this.#next;
  }

  /** Sends the `created` response, unless it has already been sent. */
  created(header: ResponseHeader | undefined): void {
    if (this.#next === 0) this.#next = (header?.revision ?? 0) + 1;
    if (this.#isCreated) return;
    this.#isCreated = true;
    this.#send({ header, created: true });
  }

  /** Handles the cluster's cancellation or refusal of the watch. */
  canceled(response: WatchResponse): void {
    const { header, compactRevision, cancelReason } = response;
    if (this.#isCreated && response.created) {
      // The cluster refuses to resume the watch, usually because the token has expired. Only the client can renew it.
      this.stream.end(Status.UNAVAILABLE, `the proxy cannot resume a watch: ${cancelReason}`);
      return;
    }
    const end = { header, canceled: true, compactRevision, cancelReason };
    if (this.#isCreated) this.#send(end);
    else this.#send({ ...end, created: true, watchId: noWatchId });
    this.stream.forget(this);
  }

  /**
   * Forwards a progress notification, which says that all events up to the header's revision have
   * been sent.
   */
  progress(header: ResponseHeader | undefined): void {
    if (this.#request.progressNotify && this.stream.canAccept(this)) this.#send({ header });
  }

  /** Parks the watch. It will resume later with the events of `revision`. */
  park(revision: number, isLarge: boolean): void {
    this.#next = Math.max(this.#next, revision);
    this.stream.park(this, isLarge && this.#next === revision);
  }

  /**
   * Handles the loss of the upstream stream. The fragments of an unfinished response will be
   * received again.
   */
  interrupted(): void {
    this.#dropJoined();
    if (!this.#hasSentFragment) return;
    this.stream.end(
      Status.UNAVAILABLE,
      "the proxy lost its connection to the member while sending a fragmented revision",
    );
  }

  /**
   * Delivers events. `hasMore` is true if they are a fragment and more of the same response
   * follows.
   */
  events(header: ResponseHeader | undefined, events: readonly Event[], hasMore: boolean): void {
    const wanted = events.filter((event) => this.#wants(event));
    const revision = events.at(-1)?.kv?.modRevision ?? 0;
    if (this.#request.fragment) this.#sendFragments(header, wanted, hasMore);
    else if (hasMore || this.#joined.length > 0) {
      if (!this.#join(header, wanted, revision)) return;
      if (!hasMore) this.#sendJoined(header);
    } else if (wanted.length > 0) this.#send({ header, events: wanted });
    if (hasMore) return;
    this.#next = Math.max(this.#next, revision + 1);
    this.stream.onResponseSent(this);
  }

  #sendFragments(header: ResponseHeader | undefined, events: Event[], hasMore: boolean): void {
    const parts = inParts(events);
    // The client waits for a final fragment, so send one even if the filters removed all of its
    // events.
    if (parts.length === 0 && this.#hasSentFragment && !hasMore) parts.push([]);
    for (const [at, part] of parts.entries()) {
      this.#hasSentFragment = hasMore || at < parts.length - 1;
      this.#send({ header, events: part, fragment: this.#hasSentFragment });
    }
  }

  /**
   * Buffers the events of a fragment. Returns false if they do not fit, in which case the watch or
   * its stream has ended.
   */
  #join(header: ResponseHeader | undefined, events: Event[], revision: number): boolean {
    if (events.length === 0) return true;
    const bytes = encode({ events });
    const { maxJoinedBytes } = this.stream;
    this.#joinedBytes += bytes.length;
    if (this.#joinedBytes > maxJoinedBytes) {
      const cancelReason = tooLargeRevisionText(revision, maxJoinedBytes);
      this.canceled(
        WatchResponse.fromPartial({ header, compactRevision: revision + 1, cancelReason }),
      );
      return false;
    }
    if (!this.stream.budget(bytes.length)) {
      this.stream.end(
        Status.UNAVAILABLE,
        "the proxy holds too many large watch responses: try again, or allow fragments",
      );
      return false;
    }
    this.#joined.push(bytes);
    return true;
  }

  #sendJoined(header: ResponseHeader | undefined): void {
    this.header = header;
    this.stream.sendJoined([encode({ header, watchId: this.id }), ...this.#joined]);
    this.#dropJoined();
  }

  #dropJoined(): void {
    this.#joined = [];
    this.#joinedBytes = 0;
  }

  #wants({ type, kv }: Event): boolean {
    if ((kv?.modRevision ?? 0) < this.#next) return false;
    const { filters } = this.#request;
    if (filters.length === 0) return true;
    const { NOPUT, NODELETE } = WatchCreateRequest_FilterType;
    return !filters.includes(type === Event_EventType.PUT ? NOPUT : NODELETE);
  }

  #send(fields: Partial<WatchResponse>): void {
    this.header = fields.header ?? this.header;
    this.stream.send(encode({ watchId: this.id, ...fields }), this);
  }
}

function encode({ events = [], ...fields }: Partial<WatchResponse>): Uint8Array {
  // The events are complete already, and `fromPartial` would copy each of them.
  return WatchResponse.encode({ ...WatchResponse.fromPartial(fields), events }).finish();
}

function inParts(events: readonly Event[]): Event[][] {
  const parts: Event[][] = [];
  let bytes = Number.POSITIVE_INFINITY;
  for (const event of events) {
    const { kv, prevKv } = event;
    const size = (kv?.value.length ?? 0) + (kv?.key.length ?? 0) + (prevKv?.value.length ?? 0) + 64;
    if (bytes + size > fragmentBytes) {
      parts.push([]);
      bytes = 0;
    }
    parts.at(-1)?.push(event);
    bytes += size;
  }
  return parts;
}
