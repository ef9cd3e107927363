// One watch of a client of the proxy. It is fed by a broadcast, perhaps by another one later, and sends on what lies
// ahead of what it has sent, in the form that its client asked for.

import type { RawStreamCall } from "../rpc/grpc/types.ts";
import { type Event, Event_EventType } from "../wire/generated/kv.ts";
import {
  type ResponseHeader,
  type WatchCreateRequest,
  WatchCreateRequest_FilterType,
  WatchResponse,
} from "../wire/generated/rpc.ts";

/** The id in answers that belong to no watch. */
export const noWatchId = -1;
/** A client that asked for fragments gets events in messages of about this size. */
const fragmentBytes = 1024 * 1024;

/** What a client's stream is to its watches. */
export interface ReceiverStream {
  readonly call: RawStreamCall;
  /** Sends one message; ends the stream when its client takes too little. */
  send(response: Uint8Array): void;
  forget(receiver: WatchReceiver): void;
}

export class WatchReceiver {
  readonly id: number;
  readonly stream: ReceiverStream;
  readonly #request: WatchCreateRequest;
  /** The first revision that has not been sent; 0 until the cluster has told where the watch begins. */
  #next: number;
  #isCreated = false;
  header: ResponseHeader | undefined;

  constructor(stream: ReceiverStream, id: number, request: WatchCreateRequest) {
    this.stream = stream;
    this.id = id;
    this.#request = request;
    this.#next = request.startRevision;
  }

  get next(): number {
    return this.#next;
  }

  get isCreated(): boolean {
    return this.#isCreated;
  }

  /** Tells the client that its watch is there, once. */
  created(header: ResponseHeader | undefined): void {
    if (this.#next === 0) this.#next = (header?.revision ?? 0) + 1;
    if (this.#isCreated) return;
    this.#isCreated = true;
    this.#send({ header, created: true });
  }

  /** The watch is over, or never was. */
  canceled(response: WatchResponse): void {
    const { header, compactRevision, cancelReason } = response;
    const end = { header, canceled: true, compactRevision, cancelReason };
    if (this.#isCreated) this.#send(end);
    else this.#send({ ...end, created: true, watchId: noWatchId });
    this.stream.forget(this);
  }

  /** An answer without events: all up to its header's revision has been sent. */
  progress(header: ResponseHeader | undefined): void {
    if (this.#request.progressNotify) this.#send({ header });
  }

  events(header: ResponseHeader | undefined, events: readonly Event[]): void {
    const wanted = events.filter((event) => this.#wants(event));
    const last = events.at(-1)?.kv?.modRevision ?? 0;
    this.#next = Math.max(this.#next, last + 1);
    if (wanted.length === 0) return;
    if (!this.#request.fragment) {
      this.#send({ header, events: wanted });
      return;
    }
    const parts = inParts(wanted);
    for (const [at, part] of parts.entries()) {
      this.#send({ header, events: part, fragment: at < parts.length - 1 });
    }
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
    const response = WatchResponse.fromPartial({ watchId: this.id, ...fields });
    this.stream.send(WatchResponse.encode(response).finish());
  }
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
