// From one of a member's URLs to the socket that listens there.

import { bindHost } from "../config/bind-host.ts";
import type { ListenUrl } from "../config/listen-url.ts";
import type { ServerConfig } from "../config/server-config.ts";
import type { NetworkAddress } from "../io/network.ts";
import { removeStaleSocket } from "./stale-socket.ts";

export async function bindTarget<Bound>(
  target: ListenUrl["target"],
  config: ServerConfig,
  open: (address: NetworkAddress) => Promise<Bound>,
): Promise<Bound> {
  if (target.kind === "unix") {
    await removeStaleSocket(target.path);
    return open({ path: target.path });
  }
  return bindHost(target, open, [
    ...config.listenClientUrls,
    ...config.listenClientHttpUrls,
    ...config.listenMetricsUrls,
    ...config.listenNativeUrls,
    ...config.listenPeerUrls,
  ]);
}
