// Binds the socket for one of a member's listen URLs. Every listener is exclusive, because members
// in different node:cluster workers would otherwise share a socket and receive each other's
// requests.

import { systemDisk } from "../../io/disk/disk.ts";
import { type NetworkAddress, systemNetwork } from "../../io/net/network.ts";
import { bindHost } from "../config/bind-host.ts";
import type { ListenUrl } from "../config/listen-url.ts";
import type { ServerConfig } from "../config/server-config.ts";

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

/**
 * Deletes a socket file that has outlived its process and so refuses connections. A socket that is
 * in use stays, and the bind then fails.
 */
async function removeStaleSocket(path: string): Promise<void> {
  if (!(await systemDisk.exists(path))) return;
  try {
    (await systemNetwork.connect({ path })).destroy();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ECONNREFUSED") await systemDisk.remove(path);
  }
}
