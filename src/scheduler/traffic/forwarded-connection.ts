// Forwards one client's connection to a worker's instances, with backpressure.
//
// A plain TCP proxy cannot drain a keep-alive connection without losing requests. If it waits, a
// busy client never leaves. If it closes the connection, even an idle one, the client may be
// sending its next request at that moment. So the client's connection stays open, and only the
// connection to the instance is replaced. That happens while `HttpExchanges` reports no request in
// flight, so no byte is lost or changed.
//
// An instance can also close a connection just as a request is sent, crash, or vanish with its
// machine. If it has sent nothing of the response and the request has no side effects, the request
// is sent again. That happens only once, so that a request that crashes instances does not crash
// all of them.

import type { Connection } from "../../io/net/network.ts";
import type { Clock, Timer } from "../../io/time/clock.ts";
import type { BackendPool, InstanceRef, Upstream } from "./backend-pool.ts";
import { HttpExchanges } from "./http-exchanges.ts";

export interface ForwardedConnectionDependencies {
  readonly pool: Pick<BackendPool, "connect">;
  readonly clock: Clock;
  readonly onClose: (connection: ForwardedConnection) => void;
}

/** Largest request that is kept to be sent again. */
const maxRepeatBytes = 65_536;
/**
 * How long an idle client stays connected after its instance was withdrawn. It exceeds the usual
 * keep-alive timeouts of clients and load balancers, so that they close first.
 */
const withdrawnIdleMs = 120_000;
/**
 * The same after the instance closed the connection or crashed. Node.js and Apache announce a
 * keep-alive timeout of five seconds, and a client may reuse its connection until then.
 */
const closedIdleMs = 5_000;

const ignoreEvents = { onData() {}, onWritable() {}, onEnd() {}, onClose() {} };

export class ForwardedConnection {
  readonly #client: Connection;
  readonly #dependencies: ForwardedConnectionDependencies;
  readonly #exchanges = new HttpExchanges();
  readonly #closed = new AbortController();
  #upstream: Upstream | undefined;
  #isDialling = false;
  /** Client data for the next upstream. The client is paused while there is any. */
  #unsent: Buffer[] = [];
  /** Client data since the last idle moment, or undefined if it must not be sent again. */
  #repeatable: Buffer[] | undefined;
  #repeatableBytes = 0;
  #isClientBlocked = false;
  #hasClientEnded = false;
  #isEnding = false;
  #endsWhenIdle = false;
  #idleTimer: Timer | undefined;

  constructor(client: Connection, dependencies: ForwardedConnectionDependencies) {
    this.#client = client;
    this.#dependencies = dependencies;
    client.handler = {
      onData: (chunk) => this.#onClientData(chunk),
      onWritable: () => {
        this.#isClientBlocked = false;
        this.#upstream?.connection.resume();
      },
      onEnd: () => this.#onClientEnd(),
      onClose: (error) => {
        // After a clean close, the upstream closes itself once it has sent the client's last data.
        if (error || !this.#hasClientEnded || !this.#isEnding) this.#detach();
        this.#closed.abort();
        this.#idleTimer?.cancel();
        dependencies.onClose(this);
      },
    };
    // Connect before any data arrives, because in some protocols the server speaks first.
    void this.#dial();
  }

  /** Closes the connection as soon as no request is in flight. */
  endWhenIdle(): void {
    this.#endsWhenIdle = true;
    this.#leaveIfIdle();
  }

  destroy(): void {
    this.#closed.abort();
    this.#detach();
    this.#client.destroy();
  }

  #onClientData(chunk: Buffer): void {
    if (this.#isEnding && !this.#upstream) return;
    if (this.#exchanges.isIdle) {
      this.#repeatable = [];
      this.#repeatableBytes = 0;
    }
    this.#exchanges.fromClient(chunk);
    this.#repeatableBytes += chunk.length;
    if (this.#repeatableBytes > maxRepeatBytes) this.#repeatable = undefined;
    this.#repeatable?.push(chunk);
    if (this.#upstream) {
      if (!this.#upstream.connection.write(chunk)) this.#client.pause();
      return;
    }
    this.#unsent.push(chunk);
    this.#client.pause();
    void this.#dial();
  }

  #onClientEnd(): void {
    this.#hasClientEnded = true;
    if (this.#upstream) this.#upstream.connection.end();
    else if (!this.#isDialling) this.#end();
  }

  async #dial(avoid?: InstanceRef): Promise<void> {
    if (this.#isDialling) return;
    this.#isDialling = true;
    this.#idleTimer?.cancel();
    const { signal } = this.#closed;
    const upstream = await this.#dependencies.pool.connect({
      signal,
      avoid,
      onWithdrawn: () => this.#leaveIfIdle(),
      onLost: () => this.#repeat(),
    });
    this.#isDialling = false;
    if (upstream === undefined) return this.destroy();
    if (signal.aborted || this.#isEnding) return upstream.release();
    this.#attach(upstream);
  }

  #attach(upstream: Upstream): void {
    const { connection } = upstream;
    this.#upstream = upstream;
    connection.handler = {
      onData: (chunk) => this.#onServerData(chunk),
      onWritable: () => this.#client.resume(),
      onEnd: () => {
        if (this.#recover()) return;
        this.#isEnding = true;
        this.#client.end();
      },
      onClose: (error) => {
        if (this.#isEnding && !error) return this.#detach();
        if (this.#isEnding) this.#end();
        else if (!this.#recover()) this.destroy();
      },
    };
    if (this.#isClientBlocked) connection.pause();
    const unsent = this.#unsent.splice(0);
    if (unsent.length === 0 || connection.write(Buffer.concat(unsent))) this.#client.resume();
    if (this.#hasClientEnded) connection.end();
    this.#leaveIfIdle();
  }

  #onServerData(chunk: Buffer): void {
    this.#repeatable = undefined;
    this.#exchanges.fromServer(chunk);
    if (!this.#client.write(chunk)) {
      this.#isClientBlocked = true;
      this.#upstream?.connection.pause();
    }
    this.#leaveIfIdle();
  }

  /** Continues without an upstream that has closed. Returns false if the client has to notice. */
  #recover(): boolean {
    if (this.#exchanges.isIdle) {
      this.#rest(closedIdleMs);
      return true;
    }
    return this.#repeat();
  }

  /** Sends the requests in flight to another instance. Returns false if that is not safe. */
  #repeat(): boolean {
    const instance = this.#upstream?.instance;
    if (!instance || !this.#repeatable || !this.#exchanges.isRepeatable) return false;
    this.#detach();
    this.#unsent = this.#repeatable;
    this.#repeatable = undefined;
    this.#client.pause();
    void this.#dial(instance);
    return true;
  }

  #leaveIfIdle(): void {
    if (!this.#exchanges.isIdle || this.#isEnding) return;
    const { isHttp } = this.#exchanges;
    // A client that has only just connected is about to send its first request.
    if (this.#endsWhenIdle && isHttp) return this.#end();
    if (!this.#upstream?.isWithdrawn()) return;
    this.#rest(withdrawnIdleMs);
    if (!isHttp && !this.#isEnding) void this.#dial();
  }

  /** Gives up the upstream. The client's next request gets a new one, if it comes in time. */
  #rest(idleMs: number): void {
    if (this.#hasClientEnded) return this.#end();
    this.#detach();
    this.#client.resume();
    this.#idleTimer = this.#dependencies.clock.setTimer(idleMs, () => this.#end());
  }

  /** Gives up the upstream, and closes the client's connection after its pending data. */
  #end(): void {
    this.#isEnding = true;
    this.#detach();
    this.#client.end();
    this.#client.resume();
    this.#idleTimer?.cancel();
    if (this.#closed.signal.aborted) return;
    this.#idleTimer = this.#dependencies.clock.setTimer(withdrawnIdleMs, () => this.destroy());
  }

  #detach(): void {
    const upstream = this.#upstream;
    if (upstream === undefined) return;
    this.#upstream = undefined;
    upstream.connection.handler = ignoreEvents;
    upstream.release();
  }
}
