// Describes the sender of an HTTP request for the store's audit log.

import type { Socket } from "node:net";
import { formatAddress } from "../../../base/text/address.ts";
import type { Party } from "../../../client/client.ts";

export type RemoteEnd = Partial<Pick<Socket, "remoteAddress" | "remotePort">>;

/**
 * The address is that of the connection, because a client can forge X-Forwarded-For.
 */
export function partyOf(name: string, { remoteAddress = "", remotePort }: RemoteEnd): Party {
  const host = remoteAddress.replace(/^::ffff:(?=\d+\.)/, "");
  return { name, address: remotePort === undefined ? host : formatAddress(host, remotePort) };
}
