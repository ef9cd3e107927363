// From one of a member's URLs to the socket that listens there. Each URL identifies one member, so every listener is
// exclusive: members in different workers of node:cluster would otherwise share a socket and answer for each other.

import type { NetworkAddress } from "../../io/net/network.ts";
import { bindHost } from "../config/bind-host.ts";
import type { ListenUrl } from "../config/listen-url.ts";
import type { ServerConfig } from "../config/server-config.ts";
import { removeStaleSocket } from "./stale-socket.ts";

export async function bindTarget<Bound>(
  target: ListenUrl["target"],
  config: ServerConfig,
  open: (address: NetworkAddress & { readonly exclusive: true }) => Promise<Bound>,
): Promise<Bound> {
  if (target.kind === "unix") {
    await removeStaleSocket(target.path);
    return open({ path: target.path, exclusive: true });
  }
  return bindHost(target, (address) => open({ ...address, exclusive: true }), [
    ...config.listenClientUrls,
    ...config.listenClientHttpUrls,
    ...config.listenMetricsUrls,
    ...config.listenNativeUrls,
    ...config.listenPeerUrls,
  ]);
}
