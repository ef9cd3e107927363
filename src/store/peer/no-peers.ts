// Null implementations of the transport and the peer client, for a member that runs without peers.

import { Status, StatusError } from "../../base/status.ts";
import type { PeerClient } from "./peer-client.ts";
import type { PeerHealth, Transport } from "./types.ts";

export class NoTransport implements Transport {
  start(): void {}
  send(): void {}
  sendSnapshot(): void {}
  addPeer(): void {}
  updatePeer(): void {}
  removePeer(): void {}
  health(): readonly PeerHealth[] {
    return [];
  }
  async close(): Promise<void> {}
}

export const unreachable = (): Promise<never> =>
  Promise.reject(new StatusError(Status.UNAVAILABLE, "this member has no peer network"));

export const noPeerClient: PeerClient = {
  members: unreachable,
  versions: unreachable,
  downgradeEnabled: unreachable,
  promote: unreachable,
  renewLease: unreachable,
  leaseTimeToLive: unreachable,
  hashKv: unreachable,
};
