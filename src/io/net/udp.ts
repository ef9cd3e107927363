// UDP sockets, for finding the local address of a route and for multicast.

import { createSocket, type Socket } from "node:dgram";

/**
 * Resolves to the source address of the route to `host`, or to undefined if there is no route or
 * the name is unknown. Connecting a UDP socket selects the route without sending a packet.
 */
export async function outboundAddress(host: string): Promise<string | undefined> {
  return (await sourceAddress("udp4", host)) ?? sourceAddress("udp6", host);
}

function sourceAddress(type: "udp4" | "udp6", host: string): Promise<string | undefined> {
  return new Promise((resolve) => {
    const socket = createSocket(type);
    const finish = (address: string | undefined) => {
      resolve(address);
      socket.close();
    };
    socket.once("error", () => finish(undefined));
    socket.once("connect", () => finish(socket.address().address));
    socket.connect(9, host);
  });
}

/**
 * Returns an unbound IPv4 socket. `bind(port, address, callback)` binds it for this process only,
 * while other processes can bind the same port. Workers of node:cluster share a UDP socket by
 * default, and each datagram then reaches only one of them.
 */
export function createMulticastSocket(): Socket {
  const socket = createSocket({ type: "udp4", reuseAddr: true });
  const bind = socket.bind.bind(socket);
  // The multicast DNS library binds the socket itself, and has no option for `exclusive`.
  return Object.assign(socket, {
    bind: (port: number, address: string | undefined, onBound: () => void) =>
      bind({ port, ...(address !== undefined && { address }), exclusive: true }, onBound),
  });
}
