// Serves connections that the application has accepted itself. It performs the TLS handshake first
// if the credentials use TLS.

import type { Duplex } from "node:stream";
import type { TlsOptions } from "node:tls";
import { nodeTls } from "../../../io/node-modules.ts";
import type { Acceptor } from "../../http2/listener.ts";

export interface ConnectionInjector {
  injectConnection(connection: Duplex): void;
  /** Gracefully closes the current connections. Their calls have `graceTimeMs` to finish. */
  drain(graceTimeMs: number): void;
  /** Stops accepting connections. In-flight calls are allowed to finish. */
  destroy(): void;
}

export function connectionInjector(
  acceptor: Acceptor,
  tls: TlsOptions | undefined,
): ConnectionInjector {
  // This server never listens. It only performs TLS handshakes.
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
