// Finds the local IP address from which this machine reaches another host.

import { createSocket } from "node:dgram";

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
