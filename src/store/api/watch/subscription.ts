// One watcher of a Watch stream. It turns the events from the hub into responses, either whole or
// in fragments.

import { latin1Bytes } from "../../../base/bytes.ts";
import { Status, type StatusCode } from "../../../base/status.ts";
import type { EtcdError } from "../../../wire/errors.ts";
import { tooLargeRevisionText } from "../../../wire/watch-limits.ts";
import type { EventRun } from "../../mvcc/watch/event-run.ts";
import type { Watcher, WatchSink } from "../../mvcc/watch/watcher.ts";
import type { CallActivity } from "../activity/call-activity.ts";
import { type CountedKey, maxPrefixBytes } from "../load/load-interval.ts";
import type { LoadRow } from "../load/load-row.ts";
import { encodeIdField } from "./response-fields.ts";
import type { ResponseWriter } from "./response-writer.ts";
import type { UnreadStream } from "./unread-responses.ts";
import type { WatchId } from "./watch-request.ts";

/** Bytes reserved for the header and the watch id in a response. */
const responseHeadBytes = 64;
const lostWhileSending = "a revision was compacted while its watch response was being sent";

/** The part of WatchStream that a subscription uses. */
export interface SubscriptionStream {
  readonly responses: Pick<
    ResponseWriter<UnreadStream>,
    "writeEvents" | "writeFragments" | "beginResponse" | "continueResponse"
  >;
  readonly activity: CallActivity | undefined;
  readonly isFull: boolean;
  readonly responseLimit: ResponseLimit;
  canAccept(subscription: Subscription, run: EventRun, from: number, isLive: boolean): boolean;
  holdBack(subscription: Subscription): false;
  reserve(subscription: Subscription | undefined): void;
  end(code: StatusCode, message: string): void;
  abort(reason: string): void;
  onLost(subscription: Subscription, compactRevision: number, reason: string): void;
  onCaughtUp(): void;
}

export interface ResponseLimit {
  readonly maxBytes: number;
  /** How a larger response is handled if the watcher did not ask for fragments. */
  readonly onOverflow: "cancellation" | "fragments";
}

export class Subscription implements WatchSink {
  readonly id: WatchId;
  /** The encoded watch_id field; empty for id 0. */
  readonly idField: Buffer;
  readonly progressNotify: boolean;
  /**
   * Whether no event has been sent since the last progress tick. As in etcd, a new watcher starts
   * out quiet.
   */
  isQuiet = true;
  /**
   * The client has received an event of at least this revision, so a compaction up to there needs no
   * progress notification. The tests of Kubernetes' watch cache fail if they get such a needless one.
   */
  lastEventRevision = 0;
  /** The revision from which the client would resume this watch on another stream. */
  resumeRevision = 0;
  watcher: Watcher | undefined;
  /** The row that counts this watch's events. */
  row: LoadRow | undefined;
  readonly #stream: SubscriptionStream;
  readonly #fragment: boolean;
  /** How the large revision that is in flight is being sent. */
  #sending: "whole" | "fragments" | undefined;
  #unsentBytes = 0;

  constructor(stream: SubscriptionStream, id: WatchId, progressNotify: boolean, fragment: boolean) {
    this.#stream = stream;
    this.id = id;
    this.idField = encodeIdField(id);
    this.progressNotify = progressNotify;
    this.#fragment = fragment;
  }

  /** The part of the watched key by which its load is counted. */
  get counted(): CountedKey {
    const { start, end } = (this.watcher as Watcher).group.range;
    return { key: latin1Bytes(start.slice(0, maxPrefixBytes + 1)), isRange: end !== undefined };
  }

  get maxMeasuredBytes(): number {
    return this.#fragment ? 0 : this.#stream.responseLimit.maxBytes - responseHeadBytes;
  }

  deliver(run: EventRun, from: number, to: number, isLive: boolean): boolean {
    const stream = this.#stream;
    if (!stream.canAccept(this, run, from, isLive)) return stream.holdBack(this);
    if (this.#fragment) stream.responses.writeFragments(this.idField, run, from, to, false);
    else stream.responses.writeEvents(this.idField, run, run.startOf(from), run.startOf(to), false);
    stream.activity?.countEvents(this, run.startOf(to) - run.startOf(from));
    this.isQuiet = false;
    this.lastEventRevision = run.revisions[to - 1] as number;
    this.resumeRevision = this.lastEventRevision + 1;
    return true;
  }

  deliverPart(run: EventRun, totalBytes: number, isLast: boolean): boolean {
    const stream = this.#stream;
    if (!stream.canAccept(this, run, 0, false)) return stream.holdBack(this);
    if (this.#sending === undefined) {
      const fits = totalBytes <= this.maxMeasuredBytes;
      const { maxBytes, onOverflow } = stream.responseLimit;
      if (!fits && !this.#fragment && onOverflow === "cancellation") {
        this.watcher?.cancel();
        stream.onLost(this, run.lastRevision + 1, tooLargeRevisionText(run.lastRevision, maxBytes));
        return true;
      }
      this.#sending = fits ? "whole" : "fragments";
      this.#unsentBytes = totalBytes;
      stream.reserve(this);
      if (fits) stream.responses.beginResponse(this.idField, totalBytes);
    }
    this.#unsentBytes -= run.sizeBytes;
    stream.activity?.countEvents(this, run.sizeBytes);
    if (this.#sending === "fragments")
      stream.responses.writeFragments(this.idField, run, 0, run.count, !isLast);
    else if (isLast ? this.#unsentBytes === 0 : this.#unsentBytes > 0)
      stream.responses.continueResponse(run, 0, run.sizeBytes);
    else stream.abort(lostWhileSending);
    this.isQuiet = false;
    this.resumeRevision = run.lastRevision;
    if (isLast) this.#release();
    return true;
  }

  compacted(compactRevision: number, damage?: EtcdError): boolean {
    const stream = this.#stream;
    if (this.#sending === "whole") {
      // Nothing can follow half a message. The client resumes on a new stream and learns of the compaction there.
      stream.abort(lostWhileSending);
      return true;
    }
    if (this.#sending === "fragments") this.#release();
    else if (stream.isFull) return stream.holdBack(this);
    // Another member has the events, and the client resumes there if its stream ends.
    if (damage?.code === Status.UNAVAILABLE) stream.end(damage.code, damage.message);
    else stream.onLost(this, compactRevision, damage?.message ?? "");
    return true;
  }

  caughtUp(): void {
    this.#stream.onCaughtUp();
  }

  #release(): void {
    this.#sending = undefined;
    this.#stream.reserve(undefined);
  }
}
