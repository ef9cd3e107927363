// Encodes the responses of one Watch stream as gRPC messages. Responses are gathered in a pooled buffer,
// and sent in one write when the service flushes or the buffer is large.

import type { EventRun } from "../../mvcc/watch/event-run.ts";
import type { WatchHub } from "../../mvcc/watch/watch-hub.ts";
import type { OutputPool } from "./output-pool.ts";
import type { UnreadResponses, UnreadStream } from "./unread-responses.ts";
import type { WatchSender } from "./watch-sender.ts";

/** The parts of `WatchService` that a writer uses. */
export interface ResponseWriterHost<Stream> {
  readonly hub: WatchHub;
  readonly outputs: OutputPool;
  readonly unread: UnreadResponses;
  readonly fragmentBytes: number;
  headerField(revision: number): Buffer;
  /** Called when `stream` begins to gather responses, which the next flush must send. */
  onOutput(stream: Stream): void;
}

const framePrefixBytes = 5;
/**
 * Gathered output of this size is sent immediately. Larger runs of events are sent from their own
 * buffer without a copy.
 */
export const maxGatherBytes = 64 * 1024;

export class ResponseWriter<Stream extends UnreadStream> {
  readonly #service: ResponseWriterHost<Stream>;
  readonly #stream: Stream;
  readonly #sender: WatchSender;
  /** The gathered responses are in #gathered[0, #gatheredEnd). */
  #gathered: Buffer | undefined;
  #gatheredEnd = 0;
  #gatheredMessages = 0;
  #closed = false;

  constructor(service: ResponseWriterHost<Stream>, stream: Stream, sender: WatchSender) {
    this.#service = service;
    this.#stream = stream;
    this.#sender = sender;
  }

  /** Gathers a response without events. The encoded `fields` follow the watch id. */
  writeFields(header: Buffer, idField: Buffer, fields: Uint8Array): void {
    if (this.#closed) return;
    const at = this.#begin(header, idField, header.length + idField.length + fields.length);
    (this.#gathered as Buffer).set(fields, at);
    this.#finish(at + fields.length);
  }

  /** Gathers one response with the encoded events in run.buffer[start, end). */
  writeEvents(
    idField: Buffer,
    run: EventRun,
    start: number,
    end: number,
    isFragment: boolean,
  ): void {
    const header = this.#service.headerField(this.#service.hub.revision);
    const size = header.length + idField.length + (isFragment ? 2 : 0) + end - start;
    const sharedBytes = run.isLarge && end - start > maxGatherBytes ? end - start : 0;
    let at = this.#begin(header, idField, size, sharedBytes);
    const out = this.#gathered as Buffer;
    if (isFragment) {
      out[at++] = 0x38; // The tag of the `fragment` field.
      out[at++] = 1;
    }
    if (sharedBytes === 0) return this.#finish(at + run.buffer.copy(out, at, start, end));
    this.#finish(at);
    this.continueResponse(run, start, end);
  }

  /** Starts a response whose events, `eventBytes` in total, follow through `continueResponse`. */
  beginResponse(idField: Buffer, eventBytes: number): void {
    const header = this.#service.headerField(this.#service.hub.revision);
    this.#finish(
      this.#begin(header, idField, header.length + idField.length + eventBytes, eventBytes),
    );
  }

  /** Sends run.buffer[start, end), without a copy, as the next bytes of the last response. */
  continueResponse(run: EventRun, start: number, end: number): void {
    this.send();
    this.#sender.writeLarge(run.buffer, start, end);
    if (this.#sender.isCongested && !this.#closed)
      this.#service.unread.hold(this.#stream, run.buffer);
  }

  /**
   * Splits the events into responses below the fragment size. The last one is marked as a fragment
   * only if `hasMore` is true.
   */
  writeFragments(idField: Buffer, run: EventRun, from: number, to: number, hasMore: boolean): void {
    const header = this.#service.headerField(this.#service.hub.revision);
    const maxBytes = this.#service.fragmentBytes - header.length - idField.length - 2;
    let first = from;
    while (first < to) {
      const start = run.startOf(first);
      let next = first + 1;
      while (next < to && run.startOf(next + 1) - start < maxBytes) next++;
      this.writeEvents(idField, run, start, run.startOf(next), next < to || hasMore);
      first = next;
    }
  }

  /** Writes the gathered responses to the call. */
  send(): void {
    const gathered = this.#gathered;
    if (gathered === undefined) return;
    const pool = this.#service.outputs;
    const bytes = pool.finish(gathered, this.#gatheredEnd);
    const messages = this.#gatheredMessages;
    this.#gathered = undefined;
    this.#gatheredEnd = this.#gatheredMessages = 0;
    if (!this.#closed) this.#sender.write(bytes.source, bytes.start, bytes.end, messages);
  }

  /** Discards the gathered responses. Nothing is sent afterwards. */
  close(): void {
    this.#closed = true;
    if (this.#gathered !== undefined) this.#service.outputs.release(this.#gathered);
    this.#gathered = undefined;
  }

  /**
   * Starts a message of `size` bytes by writing its frame prefix, header and watch id. No space is
   * reserved for `sharedBytes`, which are sent without a copy. Returns the offset at which to
   * continue.
   */
  #begin(header: Buffer, idField: Buffer, size: number, sharedBytes = 0): number {
    const out = this.#ensureCapacity(framePrefixBytes + size - sharedBytes);
    let at = this.#gatheredEnd;
    out[at] = 0;
    out[at + 1] = size >>> 24;
    out[at + 2] = size >>> 16;
    out[at + 3] = size >>> 8;
    out[at + 4] = size;
    at += framePrefixBytes;
    out.set(header, at);
    at += header.length;
    if (idField.length > 0) out.set(idField, at);
    return at + idField.length;
  }

  #finish(end: number): void {
    this.#gatheredEnd = end;
    this.#gatheredMessages++;
    if (end >= maxGatherBytes) this.send();
  }

  #ensureCapacity(sizeBytes: number): Buffer {
    const pool = this.#service.outputs;
    const gathered = this.#gathered;
    if (gathered === undefined) {
      this.#service.onOutput(this.#stream);
      this.#gathered = pool.take(sizeBytes);
      return this.#gathered;
    }
    const needed = this.#gatheredEnd + sizeBytes;
    if (needed <= gathered.length) return gathered;
    const grown = pool.take(Math.max(needed, gathered.length * 2));
    gathered.copy(grown, 0, 0, this.#gatheredEnd);
    pool.release(gathered);
    this.#gathered = grown;
    return grown;
  }
}
