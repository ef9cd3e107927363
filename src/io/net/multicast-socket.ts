// A UDP socket for a multicast group, of which every process needs its own. Workers of node:cluster
// share a UDP socket by default, and each datagram then reaches only one of them.

import { createSocket, type Socket } from "node:dgram";

/**
 * Returns an unbound IPv4 socket. `bind(port, address, callback)` binds it for this process only,
 * while other processes can bind the same port.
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
