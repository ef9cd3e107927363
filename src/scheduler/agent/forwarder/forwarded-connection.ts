// Forwards one client's connection to a worker's instances, one HTTP exchange at a time.
//
// On a site, each request is routed and rewritten (site-request.ts), and it borrows a connection to
// an instance. On a plain address the bytes are unchanged, and the client has a connection to an
// instance for itself. Its messages are only followed, and anything unexpected, such as another
// protocol, turns the connection into a tunnel.
//
// Drains. Closing a keep-alive connection can lose the request that the client is just sending. So
// the client stays connected, and only its instance is replaced, between two exchanges.
//
// Retries. Nothing is sent before an instance has accepted the connection, so every request can
// skip one that refuses. If an instance drops a request that has no side effects, before any byte
// of the response, the request is sent again. That happens only once, so that a request that
// crashes instances does not crash all of them.
//
// Slow clients. A site holds a request until its body is complete (`SiteRequest.hold`), and a
// response is read ahead of a slow client. A response of unknown length, which may be a stream, is
// never delayed.
//
// Every event updates the state and then calls `#advance`, which derives all further actions from
// it. An ordinary request thus needs neither a promise nor a timer.

import type { Connection, ConnectionHandler } from "../../../io/net/network.ts";
import type { Clock, Timer } from "../../../io/time/clock.ts";
import type { BackendPool, ConnectOptions, InstanceRef, Upstream } from "./backend-pool.ts";
import { HeldChunks } from "./held-chunks.ts";
import { HeldResponse } from "./held-response.ts";
import {
  type Head,
  isEventStream,
  isPersistent,
  MessageReader,
  safeMethods,
} from "./message-reader.ts";
import { causes, type Failure, failures } from "./request-failures.ts";
import type { RequestTrace } from "./request-trace.ts";
import {
  answerBytes,
  isDroppedTrailer,
  type Routing,
  refusal,
  SiteRequest,
} from "./site-request.ts";
import type { Answer } from "./site-rules.ts";
import { Spool, type SpoolSpace } from "./spool.ts";
import { type Wait, WaitTimer } from "./waits.ts";

export interface ForwardedConnectionDependencies {
  /** A plain address has a pool, and a site has a function that routes each request. */
  readonly pool?: BackendPool;
  readonly route?: (request: Head) => Routing;
  readonly clock: Clock;
  readonly space: SpoolSpace;
  readonly onClose: (connection: ForwardedConnection) => void;
}

const maxRepeatBytes = 131_072;
const maxUnreadBytes = 65_536;
const noBytes = Buffer.alloc(0);

export class ForwardedConnection {
  readonly isSite: boolean;
  readonly #client: Connection;
  readonly #dependencies: ForwardedConnectionDependencies;
  readonly #requests = new MessageReader("request");
  #responses: MessageReader;
  readonly #toInstance: Spool;
  readonly #toClient: Spool;
  /** The client's bytes that wait for the end of the current exchange. */
  #unread: Buffer = noBytes;
  #upstream: Upstream | undefined;
  #dialling: ConnectOptions | undefined;
  /** An exchange begins with a complete request head. A tunnel and an ending never change back. */
  #phase: "none" | "holding" | "waiting" | "responding" | "answered" | "tunnel" | "ending" = "none";
  #request: Head | undefined;
  #response: Head | undefined;
  #site: SiteRequest | undefined;
  #trace: RequestTrace | undefined;
  #heldResponse: HeldResponse | undefined;
  #heldChunks: HeldChunks | undefined;
  /** The current request in Latin-1, or undefined if it must not be sent again. */
  #repeatable: string | undefined = "";
  #mayRepeat = false;
  #keepsClient = false;
  #isHttp = false;
  #hasClientEnded = false;
  #hasInstanceEnded = false;
  #endsWhenIdle = false;
  readonly #waits = new WaitTimer();
  #timer: Timer | undefined;

  constructor(client: Connection, dependencies: ForwardedConnectionDependencies) {
    this.isSite = dependencies.route !== undefined;
    this.#responses = this.#newResponseReader();
    this.#client = client;
    this.#dependencies = dependencies;
    this.#toInstance = new Spool(dependencies.space);
    this.#toClient = new Spool(dependencies.space);
    this.#toClient.target = client;
    client.handler = {
      onData: (chunk) => {
        if (this.#phase === "ending") return;
        if (this.#phase !== "none" || this.#requests.isBetween) this.#waits.noteProgress();
        this.#unread = this.#unread.length > 0 ? Buffer.concat([this.#unread, chunk]) : chunk;
        this.#advance();
        // The next read overwrites the chunk.
        if (this.#unread.length > 0) this.#unread = Buffer.from(this.#unread);
      },
      onWritable: () => this.#onWritable(this.#toClient),
      onEnd: () => {
        this.#hasClientEnded = true;
        // The client of a site has given up its request.
        if (this.isSite && this.#phase !== "tunnel") this.#end();
        this.#advance();
      },
      onClose: (error) => {
        // After a clean close, the upstream closes itself once it has sent the client's last data.
        if (error || !this.#hasClientEnded || !this.#hasInstanceEnded) this.#end();
        this.#toClient.clear();
        this.#timer?.cancel();
        dependencies.onClose(this);
      },
    };
    this.#watchTimeouts();
    this.#advance();
  }

  /** Closes a plain address's connection when it is idle, and a site's after its next response. */
  endWhenIdle(): void {
    this.#endsWhenIdle = true;
    this.#advance();
  }

  destroy(): void {
    this.#end();
    this.#client.destroy();
  }

  readonly #instanceHandler: ConnectionHandler = {
    onData: (chunk) => this.#readResponse(chunk),
    onWritable: () => this.#onWritable(this.#toInstance),
    onEnd: () => this.#onInstanceGone("end"),
    onClose: (error) => this.#onInstanceGone(error ?? "close"),
  };

  #onWritable(spool: Spool): void {
    this.#waits.noteProgress();
    spool.onWritable();
    this.#advance();
  }

  #advance(): void {
    do {
      this.#toClient.flush();
      if (!this.isSite && this.#isIdle) {
        // A client that has only just connected is about to send its first request.
        if (this.#endsWhenIdle && this.#isHttp && this.#unread.length === 0) this.#end();
        else if (this.#upstream?.instance.isWithdrawn) this.#detach();
      }
      this.#readRequest();
      this.#toInstance.mayGrow = this.#phase === "holding";
      if (this.#phase === "holding" && (this.#requests.isBetween || this.#toInstance.isFull))
        this.#phase = "waiting";
      if (this.#phase === "waiting") this.#heldChunks?.release(this.#requests.isBetween);
      if (!this.#upstream && !this.#dialling && this.#needsInstance()) this.#connect();
      this.#toInstance.flush();
      this.#toClient.flush();
    } while (this.#finishExchange());
    const instance = this.#upstream?.connection;
    if (this.#hasClientEnded && this.#unread.length === 0) {
      if (!instance && !this.#dialling) this.#end();
      else if (this.#toInstance.isEmpty) instance?.end();
    }
    const isHalfClosed = this.#phase === "tunnel" && this.#hasInstanceEnded;
    if ((this.#phase === "ending" || isHalfClosed) && this.#toClient.isEmpty) this.#client.end();
    if (this.#toClient.isFull && this.#phase !== "answered") instance?.pause();
    else instance?.resume();
    // Reading continues after a complete request, in order to notice a client that leaves.
    const isBlocked = this.#toInstance.isFull && !this.#requests.isBetween;
    if (isBlocked || this.#unread.length >= maxUnreadBytes) this.#client.pause();
    else this.#client.resume();
  }

  get #isIdle(): boolean {
    return this.#phase === "none" && this.#requests.isBetween;
  }

  get #isRequestSent(): boolean {
    return this.#requests.isBetween && this.#toInstance.isEmpty;
  }

  get #isRepeatable(): boolean {
    return this.#repeatable !== undefined && this.#requests.isBetween;
  }

  get #pool(): BackendPool | undefined {
    return this.#site?.pool ?? this.#dependencies.pool;
  }

  #readRequest(): void {
    const reader = this.#requests;
    while (this.#unread.length > 0) {
      if (reader.isBetween && (this.#phase !== "none" || !this.#toClient.isEmpty)) return;
      const chunk = this.#unread;
      const part = reader.read(chunk, 0);
      this.#unread = reader.offset < chunk.length ? chunk.subarray(reader.offset) : noBytes;
      if (!this.isSite) this.#send(chunk.subarray(0, reader.offset));
      if (typeof part === "number") this.#refuseRequest(part);
      else if (typeof part === "object" && "fields" in part) this.#beginExchange(part);
      else if (part && this.#heldChunks) this.#heldChunks.add(part, reader.isBetween);
      else if (part && this.isSite && !isDroppedTrailer(part)) this.#send(part);
    }
  }

  #send(data: Buffer | string): void {
    this.#toInstance.push(data);
    if (this.#repeatable === undefined) return;
    this.#repeatable += typeof data === "string" ? data : data.toString("latin1");
    if (this.#repeatable.length > maxRepeatBytes) this.#repeatable = undefined;
  }

  #beginExchange(request: Head): void {
    this.#request = request;
    this.#phase = "waiting";
    this.#waits.noteRequest();
    this.#mayRepeat = true;
    this.#keepsClient = isPersistent(request);
    this.#requests.expectBody(request.length ?? 0);
    if (!safeMethods.has(request.method)) this.#repeatable = undefined;
    if (!this.#dependencies.route) return;
    const { destination, trace } = this.#dependencies.route(request);
    this.#trace = trace;
    if (destination instanceof SiteRequest) this.#beginSiteRequest(request, destination);
    else if ("cause" in destination) this.#fail(destination);
    else this.#answer(destination);
  }

  #beginSiteRequest(request: Head, site: SiteRequest): void {
    this.#site = site;
    if (site.hold) this.#phase = "holding";
    if (site.hold && site.expectsContinue) this.#toClient.push("HTTP/1.1 100 Continue\r\n\r\n");
    if (site.hold && request.length === "chunked") {
      this.#heldChunks = new HeldChunks(site, this.#toInstance);
      this.#repeatable = undefined;
    } else this.#send(site.requestHead());
  }

  async #streamOrHold(site: SiteRequest): Promise<void> {
    if ((await site.extendHold()) || this.#site !== site || this.#phase !== "holding") return;
    this.#phase = "waiting";
    this.#advance();
  }

  #refuseRequest(status: number): void {
    const { partialHead, problem } = this.#requests;
    this.#trace ??= partialHead && this.#dependencies.route?.(partialHead).trace;
    this.#fail(failures.invalidRequest(status, problem));
  }

  #needsInstance(): boolean {
    if (this.#phase !== "none") return this.#phase === "waiting" || this.#phase === "tunnel";
    if (this.isSite) return false;
    // Connect before any data arrives, because in some protocols the server speaks first.
    return !this.#toInstance.isEmpty || (!this.#isHttp && !this.#hasInstanceEnded);
  }

  #connect(avoid?: InstanceRef): void {
    const pool = this.#pool as BackendPool;
    const options: ConnectOptions = {
      avoid,
      only: this.#site?.probe,
      rank: this.#site?.session?.rank,
      isCancelled: () => this.#dialling !== options,
      onWithdrawn: () => this.#advance(),
      onLost: () => this.#onInstanceGone("lost"),
    };
    // If one idle connection has turned out to be closed, the others probably are too.
    const idle = this.isSite && !avoid && !options.only && pool.takeIdle(options);
    if (idle) return this.#attach(idle);
    this.#dialling = options;
    void pool.connect(options).then((upstream) => {
      if (options.isCancelled()) return upstream?.release();
      this.#dialling = undefined;
      if (upstream) this.#attach(upstream);
      else if (this.isSite) this.#fail(failures.noInstance(pool.obstacle));
      else this.destroy();
      this.#advance();
    });
  }

  #attach(upstream: Upstream): void {
    this.#upstream = upstream;
    this.#hasInstanceEnded = false;
    this.#toInstance.target = upstream.connection;
    upstream.connection.handler = this.#instanceHandler;
    this.#site?.pin(upstream.instance);
    if (this.#trace) this.#trace.instance = upstream.instance;
    this.#waits.noteProgress();
  }

  /** Gives up the instance and the bytes that wait for it. */
  #detach(isReusable = false): void {
    this.#upstream?.release(isReusable);
    this.#upstream = this.#dialling = undefined;
    this.#toInstance.clear();
    this.#waits.noteProgress();
    if (!isReusable) this.#responses = this.#newResponseReader();
  }

  #newResponseReader(): MessageReader {
    return new MessageReader("response", { isLenient: this.isSite });
  }

  #repeat(avoid?: InstanceRef): void {
    this.#detach();
    this.#mayRepeat = avoid === undefined;
    this.#toInstance.push(this.#repeatable ?? "");
    this.#connect(avoid);
  }

  #readResponse(chunk: Buffer): void {
    const upstream = this.#upstream;
    const reader = this.#responses;
    this.#mayRepeat = false;
    this.#waits.noteProgress();
    for (let at = 0; at < chunk.length && this.#upstream === upstream; at = reader.offset) {
      const isUnasked = this.#phase === "none" || this.#phase === "answered";
      // Such bytes must not be taken for the response to another client.
      if (isUnasked && this.isSite) {
        this.#detach();
        break;
      }
      if (isUnasked) this.#becomeTunnel();
      const part = reader.read(chunk, at);
      if (!this.isSite) this.#toClient.push(chunk.subarray(at, reader.offset));
      if (typeof part === "number") this.#fail(failures.invalidResponse(reader.problem));
      else if (typeof part === "object" && "fields" in part)
        this.#beginResponse(part, chunk.subarray(reader.offset));
      else if (part) this.#site?.relay(part, this.#toClient);
      if (this.#trace && part instanceof Buffer) this.#trace.bytes += part.length;
      if (this.#phase === "responding" && reader.isBetween) this.#phase = "answered";
      if (this.#phase === "answered") this.#releaseResponse();
    }
    this.#advance();
  }

  #beginResponse(response: Head, rest: Buffer): void {
    const { method, isHttp11 } = this.#request as Head;
    const upstream = this.#upstream as Upstream;
    const site = this.#site;
    const { status } = response;
    if (status === 101 && site && !site.upgrade) return this.#fail(failures.unaskedUpgrade);
    if (status < 200 && status !== 101)
      return this.#toClient.push(site?.interimHead(response) ?? "");
    if (this.#isRepeatable && site?.looksElsewhere(response, upstream.instance))
      return this.#repeat();
    const isUpgrade = status === 101 || method === "CONNECT";
    const isEmpty = method === "HEAD" || status === 204 || status === 304;
    const length = isEmpty ? 0 : (response.length ?? Infinity);
    const keepsAlive = isPersistent(response) && length !== Infinity;
    this.#phase = "responding";
    this.#response = response;
    this.#isHttp = true;
    this.#responses.expectBody(length);
    this.#trace?.respond(status);
    upstream.instance.speaksHttp ||= !isUpgrade;
    // Browsers reconnect both of these, whereas the events that answer a POST would be lost.
    if (status === 101 || (method === "GET" && isEventStream(response))) upstream.noteEndless();
    const isDuplex = !this.#requests.isBetween && !Number.isFinite(length);
    if (site && !isUpgrade) upstream.instance.traits.note(response, keepsAlive, isDuplex);
    // A server that closes the connection unasked may serve no other client until then.
    this.#toClient.mayGrow = !isUpgrade && !keepsAlive && (this.isSite || this.#keepsClient);
    if (site) {
      // After an early response, the client may never send the rest of its request.
      const mayKeep = this.#isRequestSent && !this.#endsWhenIdle;
      this.#keepsClient &&= mayKeep && (isHttp11 || Number.isFinite(length));
      const state = { keepsOpen: this.#keepsClient, isEarly: !this.#isRequestSent, rest };
      if (this.#toClient.isEmpty && site.holdsResponse(response, length, state))
        this.#holdResponse((isComplete) =>
          site.responseHead(response, length, { ...state, isComplete }),
        );
      else this.#toClient.push(site.responseHead(response, length, state));
    } else this.#keepsClient &&= keepsAlive;
    if (isUpgrade || (!site && length === Infinity)) this.#becomeTunnel();
  }

  #holdResponse(headOf: (isComplete: boolean) => string): void {
    const { clock } = this.#dependencies;
    const onTimeout = () => {
      this.#releaseResponse();
      this.#advance();
    };
    this.#heldResponse = new HeldResponse({ toClient: this.#toClient, clock, headOf, onTimeout });
  }

  #releaseResponse(): void {
    this.#heldResponse?.release(this.#phase === "answered");
    this.#heldResponse = undefined;
  }

  #finishExchange(): boolean {
    if (this.#phase !== "answered") return false;
    if (this.#trace && this.#heldChunks && !this.#requests.isBetween)
      this.#trace.cause ??=
        this.#site?.hold === "stream" ? causes.unreadBody : causes.unreadLargeBody;
    this.#trace?.end();
    if (!this.#keepsClient && this.#toClient.isEmpty) this.#client.end();
    // An instance that has answered early may still want the body.
    if (this.#upstream && !this.#isRequestSent) return false;
    // A server that has refused an upgrade may no longer read requests from that connection.
    const isReusable = this.#response && isPersistent(this.#response) && !this.#site?.upgrade;
    if (this.isSite) this.#detach(isReusable);
    this.#phase = "none";
    this.#request = this.#response = this.#site = this.#trace = this.#heldChunks = undefined;
    this.#repeatable = "";
    if (!this.#keepsClient || !this.#requests.isBetween) this.#end();
    return true;
  }

  /** An instance is "lost" if its record has expired. Its connections may stay open forever. */
  #onInstanceGone(how: "end" | "close" | "lost" | Error): void {
    if (!this.#upstream) return;
    if (this.#mayRepeat && this.#isRepeatable && !this.#site?.probe) {
      const { health } = this.#upstream.instance;
      if (this.#trace) health.noteFailed(this.#trace.target, failures.noResponse.cause);
      this.#repeat(this.#upstream.instance);
    } else if (how === "lost") {
      // A response that has begun may still complete.
      if (this.isSite && this.#phase === "waiting") this.#fail(failures.lostInstance);
    } else if (this.#isIdle || this.#phase === "answered") {
      this.#hasInstanceEnded = true;
      this.#detach();
    } else if (this.isSite) {
      if (how === "end" && this.#phase === "responding" && this.#response?.length === undefined) {
        this.#site?.relay(undefined, this.#toClient);
        this.#phase = "answered";
        this.#detach();
      } else if (typeof how === "object") this.#fail(failures.brokenConnection(how));
      else this.#fail(this.#response ? failures.cutResponse : failures.noResponse);
    } else if (how === "end") {
      this.#hasInstanceEnded = true;
      this.#becomeTunnel();
    } else if (how !== "close" && !this.#response) this.destroy();
    else this.#end();
    this.#advance();
  }

  /** Handles a broken exchange. On a plain address, that is left to the client and the instance. */
  #fail(failure: Failure): void {
    if (!this.isSite) return this.#becomeTunnel();
    if (this.#site?.probe) {
      this.#site.probeNext();
      return this.#repeat();
    }
    this.#trace?.fail(failure);
    if (!this.#response) this.#toClient.push(answerBytes(refusal(failure), this.#request, false));
    this.#end();
  }

  #answer(answer: Answer): void {
    this.#trace?.answer(answer);
    this.#keepsClient &&= !this.#endsWhenIdle && this.#isRequestSent;
    this.#toClient.push(answerBytes(answer, this.#request, this.#keepsClient));
    if (this.#keepsClient) this.#phase = "answered";
    else this.#end();
  }

  #becomeTunnel(): void {
    this.#trace?.end();
    this.#phase = "tunnel";
    this.#repeatable = undefined;
    this.#requests.expectBody(Infinity);
    this.#responses.expectBody(Infinity);
  }

  /**
   * Gives up the instance, and closes the client's connection after its pending data. The client's
   * data is discarded until it closes too, because a reset could destroy an unread response.
   */
  #end(): void {
    this.#trace?.abandon(this.#phase === "waiting" && this.#requests.isBetween);
    this.#releaseResponse();
    this.#phase = "ending";
    this.#unread = noBytes;
    this.#detach();
  }

  #currentWait(): Wait {
    const phase = this.#phase;
    if (!this.#toClient.isEmpty && (this.#toClient.mayGrow || !this.#upstream)) return "reader";
    if (phase === "ending" || phase === "answered") return "close";
    if (phase === "holding") return this.#site?.hold ?? "rest";
    if (this.#site?.probe) return "probe";
    // A response of unknown length may be an endless stream, which needs backpressure.
    const hasLength = phase === "responding" && typeof this.#response?.length === "number";
    if (hasLength && this.#toClient.isFull) return "slowReader";
    const needsClient = !this.#requests.isBetween && this.#toInstance.isEmpty;
    if (phase === "waiting" && this.#upstream && !needsClient) return "response";
    if (this.#upstream || this.#dialling) return "instance";
    if (!this.#requests.isBetween) return "rest";
    return this.#hasInstanceEnded && !this.isSite ? "reuse" : "request";
  }

  #watchTimeouts(): void {
    // Tunnels are numerous and need no precision.
    const stepMs = this.#phase === "tunnel" ? 30_000 : 500;
    this.#timer = this.#dependencies.clock.setTimer(stepMs, () => {
      this.#watchTimeouts();
      const wait = this.#currentWait();
      if (!this.#waits.tick(stepMs, wait, this.#site?.settings.responseTimeoutMs)) return;
      if (wait === "reader" && this.#trace) this.#trace.cause ??= causes.slowReader;
      if (wait === "reader" || wait === "close") this.destroy();
      else if (wait === "upload") this.#phase = "waiting";
      else if (wait === "stream") void this.#streamOrHold(this.#site as SiteRequest);
      else if (wait === "slowReader") this.#toClient.mayGrow = true;
      else if (wait === "request" || !this.isSite) this.#end();
      else this.#fail(wait === "response" ? failures.slowResponse : failures.slowRequest);
      this.#advance();
    });
  }
}
