// Finds a free UDP port for the participants of a multicast test to share.

import { createSocket } from "node:dgram";

export async function freeUdpPort(): Promise<number> {
  const socket = createSocket("udp4");
  await new Promise<void>((resolve) => {
    socket.bind(0, "127.0.0.1", resolve);
  });
  const { port } = socket.address();
  socket.close();
  return port;
}
