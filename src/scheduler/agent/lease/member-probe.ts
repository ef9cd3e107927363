// Tests whether a member's addresses are open. The guard uses it too, so it must not load the client.

import { type Connection, type NetworkAddress, systemNetwork } from "../../../io/net/network.ts";

/** Windows retries for about two seconds before it reports a refused connection. */
const timeoutMs = 3_000;

/** Whether nothing listens on any of the addresses. A paused or starting member still listens. */
export async function isDown(addresses: readonly NetworkAddress[]): Promise<boolean> {
  const isClosed = ({ code }: NodeJS.ErrnoException) =>
    code === "ECONNREFUSED" || code === "ENOENT";
  for (const address of addresses) {
    if (!(await tryAddress(address).then(() => false, isClosed))) return false;
  }
  return true;
}

/** Opens a connection and closes it again. */
export async function tryAddress(address: NetworkAddress): Promise<Connection> {
  const signal = AbortSignal.timeout(timeoutMs);
  const connection = await systemNetwork.connect({ ...address, signal });
  connection.destroy();
  return connection;
}
