// Keeps gRPC clients from choosing a member that is starting or out of service.
//
// A gRPC library considers a connection ready when the server's SETTINGS frame arrives, and then
// sends it a share of the calls. etcd's client does not repeat a write that fails there. A starting
// member therefore stays silent on a new connection until the client sends a request, which only
// clients that do not wait for SETTINGS do. Health probes are among them, also over HTTP/2. All
// other clients use another member in the meantime or wait, as they do with etcd.
//
// A member that sends its clients away stays silent only for a moment, because it still has calls to
// serve (see api/service-guard.ts).

import type { Connection, Network } from "../../io/net/network.ts";
import { systemClock } from "../../io/time/clock.ts";
import { handshakeDelayMs } from "../api/service-guard.ts";
import type { MemberGate } from "./member-gate.ts";

const preface = Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
const frameHeaderBytes = 9;
const headersFrame = 1;
/** A connection that has sent more than this is passed on, so that the listener's limits apply. */
const maxHeldBytes = 1024;
/** Beyond this number, the oldest connection is closed, so that a probe always gets through. */
const maxHeld = 4096;

/** Returns a network whose listeners hold back connections without a request as `gate` requires. */
export function holdingNetwork(network: Network, gate: MemberGate): Network {
  const held = new Set<Connection>();
  const hold = (connection: Connection, accept: (connection: Connection) => void) => {
    let seen: Buffer = Buffer.alloc(0);
    const forget = () => {
      held.delete(connection);
      unsubscribe();
      timer?.cancel();
    };
    const pass = () => {
      forget();
      accept(connection);
      if (seen.length > 0) connection.handler.onData(seen);
    };
    const timer = gate.isStarting ? undefined : systemClock.setTimer(handshakeDelayMs, pass);
    const unsubscribe = gate.subscribe(() => {
      if (timer && gate.sendsAway) return;
      if (gate.serves("call")) pass();
      else if (!gate.isStarting) connection.destroy();
    });
    connection.handler = {
      onData(chunk) {
        seen = Buffer.concat([seen, chunk]);
        if (seen.length > maxHeldBytes || hasRequest(seen)) pass();
      },
      onWritable() {},
      onEnd: () => connection.destroy(),
      onClose: forget,
    };
    if (held.add(connection).size <= maxHeld) return;
    const [oldest] = held;
    held.delete(oldest as Connection);
    oldest?.destroy();
  };
  return {
    connect: (options) => network.connect(options),
    listen: (options, accept) =>
      network.listen(options, (connection) => {
        // HTTP/1.1 carries no gRPC, and its server takes over the socket instead of the handler.
        if ((gate.isStarting || gate.sendsAway) && connection.protocol !== "http/1.1")
          hold(connection, accept);
        else accept(connection);
      }),
  };
}

/** Returns true unless the bytes are the start of an HTTP/2 connection without a HEADERS frame. */
function hasRequest(bytes: Buffer): boolean {
  if (!bytes.subarray(0, preface.length).equals(preface.subarray(0, bytes.length))) return true;
  let at = preface.length;
  while (at + frameHeaderBytes <= bytes.length) {
    if (bytes[at + 3] === headersFrame) return true;
    at += frameHeaderBytes + bytes.readUIntBE(at, 3);
  }
  return false;
}
