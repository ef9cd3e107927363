// Serves connections that the program has accepted itself, after TLS where the credentials have it.

import type { Duplex } from "node:stream";
import type { TlsOptions } from "node:tls";
import { nodeTls } from "../../../io/node-modules.ts";
import type { Acceptor } from "../../http2/listener.ts";

export interface ConnectionInjector {
  injectConnection(connection: Duplex): void;
  /** Sends away who is connected. */
  drain(graceTimeMs: number): void;
  /** Takes no more. Calls under way finish. */
  destroy(): void;
}

export function connectionInjector(
  acceptor: Acceptor,
  tls: TlsOptions | undefined,
): ConnectionInjector {
  // It never listens, and only shakes hands.
  const secure =
    tls &&
    nodeTls().createServer(
      { ...tls, ALPNProtocols: ["h2"], handshakeTimeout: 10_000 },
      acceptor.accept,
    );
  secure?.on("tlsClientError", (_, socket) => socket.destroy());
  return {
    injectConnection: (connection) =>
      void (secure ? secure.emit("connection", connection) : acceptor.accept(connection)),
    drain: (graceTimeMs) => void acceptor.drain(graceTimeMs),
    destroy: () => void acceptor.close(Number.POSITIVE_INFINITY),
  };
}
