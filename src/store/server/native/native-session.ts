// The session of one native connection, which holds its credentials and routes its requests. Set
// and Get take a fast path. Every other request goes to the corresponding gRPC method, so the same
// interceptors, limits and metrics apply.

import { Status } from "../../../base/status.ts";
import { serverVersion } from "../../../base/versions.ts";
import type { Output } from "../../../io/net/output.ts";
import type { GrpcServer } from "../../../rpc/grpc/server/server.ts";
import type { CallAccount } from "../../../rpc/grpc/server-types.ts";
import type { Peer } from "../../../rpc/grpc/types.ts";
import type { HeaderList } from "../../../rpc/http2/types.ts";
import type { NativeCall } from "../../../rpc/native/native-call.ts";
import type { NativePeer, NativeSession } from "../../../rpc/native/native-session.ts";
import { decodeRequest } from "../../../wire/decode-request.ts";
import { type EtcdError, etcdError } from "../../../wire/errors.ts";
import {
  AuthRequest,
  HelloRequest,
  HelloResponse,
  MessageType,
} from "../../../wire/generated/portal.ts";
import { AuthenticateResponse } from "../../../wire/generated/rpc.ts";
import { repeatingHeaders } from "../../../wire/repeated-calls.ts";
import { CallActivity, type MethodActivity } from "../../api/activity/call-activity.ts";
import type { MemberActivity } from "../../api/activity/member-activity.ts";
import type { Callers } from "../../api/auth/callers.ts";
import { ConnectionOrigins } from "../../api/call-origin.ts";
import { failWith } from "../../api/failed-calls.ts";
import { LocalCall, LocalSession } from "../../api/gateway/local-call.ts";
import type { InFlight } from "../../api/limits/in-flight.ts";
import { rpcMethods } from "../../api/rpc-methods.ts";
import { fragmentAboveName } from "../../api/watch/watch-service.ts";
import type { Replica } from "../../member/replica/replica.ts";
import { GetQueue } from "./get-queue.ts";
import { type BeginStream, NativeKeepAlive } from "./native-keep-alive.ts";
import type { KvSession, NativeKv } from "./native-kv.ts";
import { maxWatchFrameBytes, NativeWatches } from "./native-watches.ts";

export interface NativeServices {
  readonly grpc: GrpcServer;
  readonly kv: NativeKv;
  readonly activity: MemberActivity;
  readonly callers: Callers;
  readonly inFlight: InFlight;
  readonly replica: Replica;
  readonly maxPayloadBytes: number;
  readonly causeOfFailure: (message: string) => string | undefined;
}

const protocolVersion = 1;
/** Calls with large responses are rejected while the client has more unread bytes than this. */
const maxUnreadBytes = 64 * 1024 * 1024;

/** The gRPC method that serves each message type whose payload is a gRPC request. */
const methods: ReadonlyMap<number, string> = new Map(
  [...rpcMethods].flatMap(([path, { native }]) =>
    native === undefined ? [] : [[MessageType[native], path] as const],
  ),
);

export class MemberSession implements NativeSession, KvSession {
  caller: { readonly headers: HeaderList; readonly peer: Peer };
  readonly #services: NativeServices;
  readonly #account: CallAccount;
  readonly #output: Output;
  readonly #local: LocalSession;
  readonly #watches: NativeWatches;
  readonly #keepAlive: NativeKeepAlive;
  readonly #inFlight = new Set<LocalCall>();
  readonly #gets: GetQueue;
  #origins: ConnectionOrigins;

  constructor(
    services: NativeServices,
    { remoteAddress, secure, certificate, output }: NativePeer,
  ) {
    this.#services = services;
    this.caller = {
      headers: repeatingHeaders,
      peer: { address: remoteAddress, secure, certificate },
    };
    this.#account = services.inFlight.accountOf({ remoteAddress });
    this.#output = output;
    this.#local = new LocalSession(remoteAddress, secure, certificate, this);
    this.#local.origins = this.#origins = new ConnectionOrigins("native", this.caller.peer);
    const begin: BeginStream = (path, listener) =>
      new LocalCall(services.grpc, this.#options(path), listener);
    const beginWatch: BeginStream = (path, listener) => {
      const metadata = [...this.caller.headers, fragmentAboveName, String(maxWatchFrameBytes)];
      return new LocalCall(services.grpc, { ...this.#options(path), metadata }, listener);
    };
    this.#watches = new NativeWatches(beginWatch, output);
    this.#keepAlive = new NativeKeepAlive(begin);
    this.#gets = new GetQueue(output, (call) => services.kv.answer(call, this));
  }

  get isFull(): boolean {
    return this.#output.pendingBytes > maxUnreadBytes;
  }

  get readsLocally(): boolean {
    return this.#services.kv.readsLocally;
  }

  set(call: NativeCall): void {
    this.#tap(call, this.#services.activity.put);
    this.#services.kv.set(call, this);
  }

  get(call: NativeCall): void {
    this.#tap(call, this.#services.activity.range);
    this.#services.kv.get(call, this);
  }

  request(call: NativeCall): void {
    switch (call.type) {
      case MessageType.MsgHelloReq:
        this.#hello(call);
        break;
      case MessageType.MsgAuthReq:
        this.#authenticate(call);
        break;
      case MessageType.MsgWatchCreateReq:
        this.#watches.create(call);
        break;
      case MessageType.MsgWatchCancelReq:
        this.#watches.cancel(call);
        break;
      case MessageType.MsgLeaseKeepAliveReq:
        this.#keepAlive.renew(call);
        break;
      default:
        this.#call(call, methods.get(call.type) as string, (source, start, end) =>
          call.reply(source, start, end),
        );
    }
  }

  enter(call: NativeCall): EtcdError | undefined {
    const entered = this.#account.enter();
    if (entered !== undefined) return etcdError(Status.RESOURCE_EXHAUSTED, entered);
    const received = this.#account.receive(call.end - call.start);
    if (received !== undefined) {
      this.#account.leave(0);
      return etcdError(Status.RESOURCE_EXHAUSTED, received);
    }
    call.isCounted = true;
    return undefined;
  }

  causeOf(message: string): string | undefined {
    return this.#services.causeOfFailure(message);
  }

  onReadable(call: NativeCall): void {
    this.#gets.add(call);
  }

  onAnswered(call: NativeCall): void {
    this.#account.leave(call.end - call.start);
  }

  onDrained(): void {
    this.#watches.onDrained();
    this.#gets.onDrained();
  }

  close(): void {
    this.#watches.close();
    this.#keepAlive.close();
    this.#gets.close();
    for (const local of this.#inFlight) local.cancel("the connection was closed");
  }

  #tap(call: NativeCall, method: MethodActivity): void {
    call.tap = new CallActivity(method, this.caller, this.#origins);
    call.tap.onRequest(call.source, call.start, call.end);
  }

  #options(path: string) {
    return { path, metadata: this.caller.headers, session: this.#local };
  }

  /** Forwards the request to a unary gRPC method. */
  #call(
    call: NativeCall,
    path: string,
    onReply: (source: Buffer, start: number, end: number) => void,
    message: Uint8Array = call.source.subarray(call.start, call.end),
  ): void {
    const local = new LocalCall(this.#services.grpc, this.#options(path), {
      onMessage: onReply,
      onEnd: (code, text) => {
        if (code !== Status.OK) call.fail(code, text);
      },
    });
    if (local.ended) return;
    this.#inFlight.add(local);
    // A function literal that is assigned to a property would keep the call until a full collection.
    local.whenEnded = this.#inFlight.delete.bind(this.#inFlight, local);
    local.write(message, true);
  }

  #hello(call: NativeCall): void {
    const { version, client } = decodeRequest(HelloRequest, call.source, call.start, call.end);
    this.#local.origins = this.#origins = new ConnectionOrigins("native", this.caller.peer, client);
    const { replica, maxPayloadBytes } = this.#services;
    const reply = HelloResponse.encode({
      version: Math.min(version || protocolVersion, protocolVersion),
      server: `Portal ${serverVersion}`,
      maxPayloadBytes,
      clusterId: replica.clusterId,
      memberId: replica.memberId,
      requestId: 0n,
    }).finish();
    call.reply(reply, 0, reply.length);
  }

  #authenticate(call: NativeCall): void {
    const { token } = decodeRequest(AuthRequest, call.source, call.start, call.end);
    if (token !== "") {
      void this.#useToken(call, token);
      return;
    }
    this.#call(call, "/etcdserverpb.Auth/Authenticate", (source, start, end) => {
      const reply = AuthenticateResponse.decode(source.subarray(start, end));
      this.#setToken(reply.token);
      call.reply(source, start, end);
    });
  }

  /**
   * Logs in with an existing token. If another member issued it, this member may first have to
   * catch up.
   */
  async #useToken(call: NativeCall, token: string): Promise<void> {
    const { callers, activity } = this.#services;
    const caller = {
      headers: ["token", token, ...repeatingHeaders],
      peer: this.caller.peer,
      cancelled: false,
    };
    call.tap = new CallActivity(activity.login, caller, this.#origins);
    try {
      if (callers.isUndecided(caller)) await callers.whenDecided(caller);
      callers.requireUser(caller);
      this.#setToken(token);
      const reply = AuthenticateResponse.encode({ header: undefined, token }).finish();
      call.reply(reply, 0, reply.length);
    } catch (error) {
      failWith(call, error);
    }
  }

  #setToken(token: string): void {
    this.caller = { headers: ["token", token, ...repeatingHeaders], peer: this.caller.peer };
    this.#watches.onLogin();
    this.#keepAlive.onLogin();
  }
}
