// Checks that the client addresses can be bound before the member converts data from an earlier
// release. If a start failed on an address after converting, the earlier release could no longer
// open the data.

import { systemNetwork } from "../../io/net/network.ts";
import type { ServerConfig } from "../config/server-config.ts";
import { bindTarget } from "./bind-target.ts";

/**
 * Listens briefly on each address, and rejects with the error that a real listener would get. Use
 * it only before a conversion, because a script that waits for the port could mistake the probe for
 * a running member.
 */
export async function probeClientAddresses(config: ServerConfig): Promise<void> {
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
