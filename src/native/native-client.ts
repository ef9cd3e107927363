// The native protocol's client: one connection, any number of requests under way on it. Requests made in one turn of the
// event loop leave in one write. It does not connect again by itself: when the connection is lost, what is under way
// rejects with UNAVAILABLE, and a new client is the way on.

import type { ConnectionOptions } from "node:tls";
import { ByteBudget } from "../base/byte-budget.ts";
import { bytesOf } from "../base/given-bytes.ts";
import { mayBeIgnored } from "../base/may-be-ignored.ts";
import { Status, type StatusCode, StatusError } from "../base/status.ts";
import { FieldReader } from "../base/varint.ts";
import { FrameReader } from "../frames/frame-reader.ts";
import { writeFrame } from "../frames/write-frame.ts";
import { systemClock } from "../io/clock.ts";
import { type Connection, type ConnectionHandler, systemNetwork } from "../io/network.ts";
import { Output, OutputHost } from "../io/output.ts";
import * as portal from "../wire/generated/portal.ts";
import { NativeWatch } from "./native-watch.ts";

const { MessageType } = portal;
type Bytes = string | Uint8Array;
type Partial<Message> = portal.DeepPartial<Message>;

export interface NativeClientOptions {
  /** "host:port". */
  readonly address: string;
  readonly tls?: ConnectionOptions;
  /** Whose connection it is, where the server knows users. */
  readonly user?: { readonly name: string; readonly password: string } | { readonly token: string };
  /** Gives up connecting. */
  readonly signal?: AbortSignal;
}

/** A generated codec. */
interface Codec<Message> {
  encode(message: Message): { finish(): Uint8Array };
  decode(bytes: Uint8Array): Message;
  fromPartial(partial: Partial<Message>): Message;
}

interface PendingReply {
  readonly resolve: (payload: Buffer) => void;
  readonly reject: (error: Error) => void;
}

/** Replies may be as long as their length can say. */
const replyBytesMax = 0xffff_ffff;

export class NativeClient implements ConnectionHandler, AsyncDisposable {
  readonly #connection: Connection;
  readonly #output: Output;
  readonly #reader = new FrameReader(replyBytesMax, new ByteBudget(Number.POSITIVE_INFINITY));
  readonly #pending = new Map<bigint, PendingReply>();
  readonly #watches = new Map<number, NativeWatch>();
  #lastId = 0n;
  #lastWatchId = 0;
  #failure: StatusError | undefined;
  readonly #closed: Promise<void>;
  #onClosed: () => void = () => undefined;

  private constructor(connection: Connection) {
    this.#connection = connection;
    this.#output = new Output(connection, new OutputHost(systemClock));
    this.#closed = new Promise((resolve) => {
      this.#onClosed = resolve;
    });
    connection.handler = this;
  }

  /** Resolves when connected, and logged in where a user is given. */
  static async connect(options: NativeClientOptions): Promise<NativeClient> {
    const { hostname, port } = new URL(`http://${options.address}`);
    const host = hostname.replace(/^\[|\]$/g, "");
    // Certificates name hosts, and TLS wants no address there.
    const names = /^[0-9.]+$|:/.test(host) ? {} : { servername: host };
    const connection = await systemNetwork.connect({
      host,
      port: Number(port || 80),
      tls: options.tls && { ...names, ...options.tls },
      signal: options.signal,
    });
    const client = new NativeClient(connection);
    if (options.user === undefined) return client;
    try {
      await client.authenticate(options.user);
    } catch (error) {
      connection.destroy();
      throw error;
    }
    return client;
  }

  async set(
    key: Bytes,
    value: Bytes,
    more: Partial<portal.SetRequest> = {},
  ): Promise<portal.SetResponse> {
    const request = {
      ...more,
      key: bytesOf(key, "Cannot use a key"),
      value: bytesOf(value, "Cannot set a key"),
    };
    return this.#ask(MessageType.MsgSetReq, portal.SetRequest, request, portal.SetResponse);
  }

  /** Undefined when there is no such key. */
  async get(
    key: Bytes,
    more: Partial<portal.GetRequest> = {},
  ): Promise<portal.GetResponse | undefined> {
    const request = { ...more, key: bytesOf(key, "Cannot use a key") };
    const { MsgGetReq } = MessageType;
    const reply = await this.#ask(MsgGetReq, portal.GetRequest, request, portal.GetResponse);
    return reply.found ? reply : undefined;
  }

  /** One key, or [key, rangeEnd). */
  async delete(
    key: Bytes,
    more: Partial<portal.DeleteRequest> = {},
  ): Promise<portal.DeleteResponse> {
    const request = { ...more, key: bytesOf(key, "Cannot use a key") };
    return this.#ask(
      MessageType.MsgDeleteReq,
      portal.DeleteRequest,
      request,
      portal.DeleteResponse,
    );
  }

  range(request: Partial<portal.RangeRequest>): Promise<portal.RangeResponse> {
    return this.#ask(MessageType.MsgRangeReq, portal.RangeRequest, request, portal.RangeResponse);
  }

  txn(request: Partial<portal.TxnRequest>): Promise<portal.TxnResponse> {
    return this.#ask(MessageType.MsgTxnReq, portal.TxnRequest, request, portal.TxnResponse);
  }

  /** `ttl` in seconds. */
  grantLease(ttl: number): Promise<portal.LeaseGrantResponse> {
    const { MsgLeaseGrantReq: type } = MessageType;
    return this.#ask(type, portal.LeaseGrantRequest, { ttl }, portal.LeaseGrantResponse);
  }

  /** Once; to be repeated well within the lease's time. */
  keepLeaseAlive(lease: bigint): Promise<portal.LeaseKeepAliveResponse> {
    const { MsgLeaseKeepAliveReq: type } = MessageType;
    const reply = portal.LeaseKeepAliveResponse;
    return mayBeIgnored(this.#ask(type, portal.LeaseKeepAliveRequest, { lease }, reply));
  }

  revokeLease(lease: bigint): Promise<portal.LeaseRevokeResponse> {
    const { MsgLeaseRevokeReq: type } = MessageType;
    const reply = portal.LeaseRevokeResponse;
    return mayBeIgnored(this.#ask(type, portal.LeaseRevokeRequest, { lease }, reply));
  }

  leaseTimeToLive(lease: bigint, keys = false): Promise<portal.LeaseTimeToLiveResponse> {
    const { MsgLeaseTimeToLiveReq: type } = MessageType;
    const request = { lease, keys };
    return this.#ask(type, portal.LeaseTimeToLiveRequest, request, portal.LeaseTimeToLiveResponse);
  }

  /** From now on the connection is this user's. The token is good for other connections, too. */
  authenticate(user: Partial<portal.AuthRequest>): Promise<portal.AuthResponse> {
    return this.#ask(MessageType.MsgAuthReq, portal.AuthRequest, user, portal.AuthResponse);
  }

  hello(): Promise<portal.HelloResponse> {
    const hello = { version: 1, client: "portal-kv" };
    return this.#ask(MessageType.MsgHelloReq, portal.HelloRequest, hello, portal.HelloResponse);
  }

  /**
   * Resolves when the server has created the watch: an async iterator of events, ended by leaving its loop. One that is
   * not read holds up the whole connection in the end; a watch that is read slowly wants a client of its own.
   */
  async watch(key: Bytes, more: Partial<portal.WatchCreateRequest> = {}): Promise<NativeWatch> {
    const watchId = ++this.#lastWatchId;
    const request = { ...more, key: bytesOf(key, "Cannot use a key"), watchId };
    const watch = new NativeWatch({
      onFull: (isFull) => (isFull ? this.#connection.pause() : this.#connection.resume()),
      cancel: () => this.#cancel(watchId),
    });
    this.#watches.set(watchId, watch);
    const { MsgWatchCreateReq: type } = MessageType;
    try {
      await this.#ask(type, portal.WatchCreateRequest, request, portal.WatchCreateResponse);
      return watch;
    } catch (error) {
      this.#watches.delete(watchId);
      throw error;
    }
  }

  /** Waits for what is under way, then closes the connection. */
  async close(): Promise<void> {
    for (const watch of this.#watches.values()) watch.end(undefined);
    this.#watches.clear();
    this.#connection.resume();
    this.#output.end();
    await this.#closed;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  onData(chunk: Buffer): void {
    const reader = this.#reader;
    reader.push(chunk);
    while (reader.next() === "frame") {
      this.#onFrame(reader.type, reader.source.subarray(reader.start, reader.end));
    }
  }

  onWritable(): void {
    this.#output.onWritable();
  }

  onEnd(): void {
    this.#output.end();
  }

  onClose(error: Error | undefined): void {
    this.#output.discard();
    const text = `the connection was lost${error === undefined ? "" : `: ${error.message}`}`;
    this.#fail(new StatusError(Status.UNAVAILABLE, text, { cause: error }));
    this.#onClosed();
  }

  async #cancel(watchId: number): Promise<void> {
    if (!this.#watches.delete(watchId) || this.#failure !== undefined) return;
    const { MsgWatchCancelReq: type } = MessageType;
    try {
      await this.#ask(type, portal.WatchCancelRequest, { watchId }, portal.WatchCancelResponse);
    } catch (error) {
      // With the connection the watch has ended, too.
      if (this.#failure === undefined) throw error;
    }
  }

  async #ask<Request extends object, Reply>(
    type: number,
    requests: Codec<Request>,
    request: Partial<Request>,
    replies: Codec<Reply>,
  ): Promise<Reply> {
    if (this.#failure !== undefined) throw this.#failure;
    const requestId = ++this.#lastId;
    const payload = requests
      .encode(requests.fromPartial({ ...request, requestId } as object as Partial<Request>))
      .finish();
    writeFrame(this.#output, type, payload, 0, payload.length);
    const reply = await new Promise<Buffer>((resolve, reject) => {
      this.#pending.set(requestId, { resolve, reject });
    });
    return replies.decode(reply);
  }

  #onFrame(type: number, payload: Buffer): void {
    if (type === MessageType.MsgWatchEvent) {
      const event = portal.WatchEvent.decode(payload);
      this.#watches.get(event.watchId)?.push(event);
      return;
    }
    if (type === MessageType.MsgErrorRsp) {
      const { code, message, requestId } = portal.ErrorResponse.decode(payload);
      const error = new StatusError(code as StatusCode, message);
      // Without an id it concerns the connection, which the server then ends.
      if (requestId === 0n) this.#fail(error);
      else this.#take(requestId)?.reject(error);
      return;
    }
    this.#take(requestIdOf(payload))?.resolve(payload);
  }

  #take(requestId: bigint): PendingReply | undefined {
    const pending = this.#pending.get(requestId);
    this.#pending.delete(requestId);
    return pending;
  }

  #fail(error: StatusError): void {
    this.#failure ??= error;
    for (const { reject } of this.#pending.values()) reject(this.#failure);
    this.#pending.clear();
    for (const watch of this.#watches.values()) watch.end(this.#failure);
    this.#watches.clear();
  }
}

/** It is the same field in every reply, and the last one: found from the end, without a look at the rest. */
function requestIdOf(payload: Buffer): bigint {
  let at = payload.length - 2;
  // All bytes of a number but the last are 128 or more; the tag before it is not.
  while (at > 0 && (payload[at] as number) >= 0x80) at--;
  const reader = new FieldReader(payload, Math.max(at, 0));
  return reader.next() ? reader.uint64Big() : 0n;
}
