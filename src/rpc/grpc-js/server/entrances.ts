// Opens and closes the listeners and connection injectors of a server. A call that is still in flight
// when its grace period ends fails with CANCELLED, as in grpc-js.

import { type NetworkListenOptions, systemNetwork } from "../../../io/net/network.ts";
import { systemClock } from "../../../io/time/clock.ts";
import type { GrpcServer } from "../../grpc/server/server.ts";
import type { Acceptor, Listener } from "../../http2/listener.ts";
import { ErrorCode, type Http2Options, type Http2Session } from "../../http2/types.ts";
import { type ConnectionInjector, withCredentials } from "./connection-injector.ts";
import { type ServerCredentials, StaticServerCredentials } from "./server-credentials.ts";

type Entrance = Pick<Listener, "sessions" | "drain" | "close">;
export type PortListener = Entrance & Pick<Listener, "port">;

export class Entrances {
  readonly #server: GrpcServer;
  readonly #http2Options: Http2Options;
  /** Every entrance that may still have connections. */
  readonly #open = new Set<Entrance>();

  constructor(server: GrpcServer, http2Options: Http2Options) {
    this.#server = server;
    this.#http2Options = http2Options;
  }

  async listen(
    address: NetworkListenOptions,
    credentials: ServerCredentials,
  ): Promise<PortListener> {
    const listener =
      credentials instanceof StaticServerCredentials
        ? await this.#server.listen({
            ...address,
            tls: credentials.tls,
            http2Options: this.#http2Options,
          })
        : await listenFor(this.#acceptor(credentials), address);
    this.#open.add(listener);
    return listener;
  }

  createInjector(credentials: ServerCredentials): ConnectionInjector {
    const acceptor = this.#acceptor(credentials);
    this.#open.add(acceptor);
    return {
      injectConnection: (connection) => acceptor.accept(connection),
      drain: (graceTimeMs) => this.drain(acceptor, graceTimeMs),
      destroy: () => void this.close(acceptor),
    };
  }

  drain(entrance: Entrance, graceMs: number): void {
    const sessions = [...entrance.sessions];
    const timer = systemClock.setTimer(graceMs, () => cancelCalls(sessions), { unref: true });
    void entrance.drain(Number.POSITIVE_INFINITY).then(() => timer.cancel());
  }

  /** Stops accepting connections, and resolves when the calls in flight have finished. */
  async close(entrance: Entrance): Promise<void> {
    await entrance.close(Number.POSITIVE_INFINITY);
    this.#open.delete(entrance);
  }

  /** Closes all entrances. Unless `isGraceful` is set, it cancels the calls in flight. */
  async shutDown(isGraceful: boolean): Promise<void> {
    const open = [...this.#open];
    if (!isGraceful) cancelCalls(open.flatMap(({ sessions }) => [...sessions]));
    const graceMs = isGraceful ? Number.POSITIVE_INFINITY : 0;
    await Promise.all([this.#server.shutdown(graceMs), ...open.map((one) => one.close(graceMs))]);
  }

  #acceptor(credentials: ServerCredentials): Acceptor {
    return withCredentials(
      this.#server.acceptor({ http2Options: this.#http2Options }),
      credentials,
    );
  }
}

async function listenFor(acceptor: Acceptor, address: NetworkListenOptions): Promise<PortListener> {
  try {
    const socket = await systemNetwork.listen(address, (connection) =>
      acceptor.accept(connection.handOver(Buffer.alloc(0))),
    );
    return {
      ...acceptor,
      port: socket.port,
      async close(graceMs) {
        await Promise.all([socket.close(), acceptor.close(graceMs)]);
      },
    };
  } catch (error) {
    void acceptor.close(0);
    throw error;
  }
}

function cancelCalls(sessions: readonly Http2Session[]): void {
  for (const session of sessions)
    session.goAway(session.activeStreams > 0 ? ErrorCode.CANCEL : ErrorCode.NO_ERROR);
}
