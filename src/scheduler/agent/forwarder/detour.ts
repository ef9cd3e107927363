// Reaches the tunnel of another server's instance through that server's public address, while the
// private network is down. Firewalls admit only visitors there, so the detour is an HTTP upgrade on port 80:
//
//     forwarder ── public network ── Caddy ── forwarder ── tunnel ── instance
//
// The usual TLS connection of the tunnel runs inside it. Only the instance's key therefore opens it, the
// request stays encrypted and keeps its visitor's address, and it cannot be passed on in a circle. Sending
// the request itself to the other front door would have none of these properties.

import { withResolvers } from "../../../base/async/with-resolvers.ts";
import type { HostPort } from "../../../base/text/address.ts";
import type { Connection, Network } from "../../../io/net/network.ts";
import { type Head, headerOf } from "./message-reader.ts";

/** The upgrade's protocol and host. No domain can have this name. */
const name = "portal_tunnel";
const upgradeLines = `Connection: Upgrade\r\nUpgrade: ${name}\r\n\r\n`;
const maxHeadBytes = 4_096;

export interface TunnelName {
  readonly worker: string;
  readonly port: number;
}

/** Resolves to a connection that leads to the tunnel. `door` is the HTTP address of its machine's Caddy. */
export async function openDetour(
  door: HostPort,
  { worker, port }: TunnelName,
  network: Pick<Network, "connect">,
  signal: AbortSignal,
): Promise<Connection> {
  const connection = await network.connect({ ...door, signal });
  const { promise, resolve, reject } = withResolvers<Connection>();
  const fail = () => {
    reject(new Error(`the front door at ${door.host} does not lead to the instance`));
    connection.destroy();
  };
  let head = "";
  const onData = (chunk: Buffer) => {
    head += chunk.toString("latin1");
    // The tunnel sends nothing before the client's handshake.
    if (/^HTTP\/1\.1 101 .*\r\n\r\n$/s.test(head)) resolve(connection);
    else if (head.includes("\r\n\r\n") || head.length > maxHeadBytes) fail();
  };
  connection.handler = { onData, onWritable() {}, onEnd: fail, onClose: fail };
  signal.addEventListener("abort", fail);
  connection.write(
    Buffer.from(`GET /${worker}/${port} HTTP/1.1\r\nHost: ${name}\r\n${upgradeLines}`),
  );
  return promise.finally(() => signal.removeEventListener("abort", fail));
}

/** Returns the tunnel that a request asks for, or undefined if it is a visitor's request. */
export function requestedTunnel(request: Head): TunnelName | undefined {
  if (headerOf(request, "host") !== name || headerOf(request, "upgrade") !== name) return undefined;
  // `upgradingNetwork` expects a head without a body.
  if (request.method !== "GET" || request.length || !request.options?.has("upgrade"))
    return undefined;
  const [, worker = "", port] = request.target.split("/");
  return { worker, port: Number(port) };
}

/**
 * Returns a network whose connections answer their first request with status 101, and then pass all
 * bytes on. To the forwarder, a tunnel thus looks like an instance that accepts the upgrade.
 */
export function upgradingNetwork(network: Pick<Network, "connect">): Pick<Network, "connect"> {
  const switching = Buffer.from(`HTTP/1.1 101 Switching Protocols\r\n${upgradeLines}`);
  const connect: Network["connect"] = async (options) => {
    const connection = await network.connect(options);
    const write = connection.write.bind(connection);
    let tail = "";
    connection.write = (bytes) => {
      tail = (tail + Buffer.from(bytes).toString("latin1")).slice(-4);
      if (tail !== "\r\n\r\n") return true;
      connection.write = write;
      queueMicrotask(() => connection.handler.onData(switching));
      return true;
    };
    return connection;
  };
  return { connect };
}
