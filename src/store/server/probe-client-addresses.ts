// Finds out whether a member can listen for clients, before it touches its data: a start that fails for an address must
// not have converted them, or the version that ran before could not go on.

import { systemNetwork } from "../../io/net/network.ts";
import type { ServerConfig } from "../config/server-config.ts";
import { bindTarget } from "./bind-target.ts";

/**
 * Listens on each address for a moment, and rejects as listening there in earnest would. Not for every start: a script that
 * waits for the port to open could take that moment for the member being there.
 */
export async function tryClientAddresses(config: ServerConfig): Promise<void> {
  const urls = [
    ...config.listenClientUrls,
    ...config.listenClientHttpUrls,
    ...config.listenMetricsUrls,
    ...(config.requiresNativeListener ? config.listenNativeUrls : []),
  ];
  for (const { target } of urls) {
    if (target.kind === "tcp" && target.port === 0) continue;
    const listener = await bindTarget(target, config, (address) =>
      systemNetwork.listen(address, (connection) => connection.destroy()),
    );
    await listener.close();
  }
}
