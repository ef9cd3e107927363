// The entry point of an I/O thread. It owns listeners and their sockets, including TLS, and relays
// the plaintext to and from the main thread. It makes no decisions about any connection.

import type { DetailedPeerCertificate } from "node:tls";
import { type MessagePort, parentPort } from "node:worker_threads";
import { type Connection, type NetworkListener, systemNetwork } from "../network.ts";
import { splice } from "../splice.ts";
import type { TlsRules } from "../tls-accept.ts";
import { LinkedConnection } from "./linked-connection.ts";
import type { BoundAddress, IoEvent, IoRequest, NumberedRequest } from "./messages.ts";
import { ThreadLink } from "./thread-link.ts";

const listeners = new Map<number, NetworkListener>();
let lastId = 0;

const link = new ThreadLink<IoEvent, NumberedRequest>({
  port: parentPort as MessagePort,
  // Each socket is read in its own callback, so one packet covers a turn of the event loop.
  defer: setImmediate,
  onMessage: ({ number, request }) =>
    void handle(request).then(
      (bound) => link.send({ kind: "reply", number, bound }),
      (error: Error) =>
        link.send({ kind: "reply", number, failure: { ...error, message: error.message } }),
    ),
});

async function handle(request: IoRequest): Promise<BoundAddress | undefined> {
  if (request.kind === "listen") return listen(request);
  if (request.kind === "sync") return undefined;
  const listener = listeners.get(request.listener);
  if (request.kind === "setSecureContext") listener?.setSecureContext(request.options);
  else {
    listeners.delete(request.listener);
    await listener?.close();
  }
  return undefined;
}

async function listen({
  listener,
  options,
}: IoRequest & { kind: "listen" }): Promise<BoundAddress> {
  /** The certificate of the handshake that has just finished, which is accepted next. */
  let verified: DetailedPeerCertificate | undefined;
  const tlsRules: TlsRules = {
    onHandshake: () => link.send({ kind: "handshake", listener }),
    refuses: (certificate) => {
      verified = certificate;
      return undefined;
    },
    onRejected: (rejected) => link.send({ kind: "rejected", listener, rejected }),
  };
  const opened = await systemNetwork.listen({ ...options, tlsRules }, (socket) =>
    relay(listener, socket, socket.secure ? verified : undefined),
  );
  listeners.set(listener, opened);
  return { address: opened.address, port: opened.port };
}

function relay(
  listener: number,
  socket: Connection,
  certificate: DetailedPeerCertificate | undefined,
): void {
  do lastId = (lastId + 1) >>> 0;
  while (link.receivers.has(lastId));
  const { remoteAddress, localAddress, protocol, secure } = socket;
  const backlogs = new Int32Array(new SharedArrayBuffer(8));
  const facts = {
    id: lastId,
    remoteAddress,
    localAddress,
    protocol,
    secure,
    certificate,
    backlogs,
  };
  link.send({ kind: "accepted", listener, facts });
  splice(socket, new LinkedConnection("io", facts, link));
}
