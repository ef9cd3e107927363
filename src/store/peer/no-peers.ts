// Null implementations of the peer network and of snapshot files, for members that run without
// peers or without a disk.

import { Status, StatusError } from "../../base/status.ts";
import type { SnapshotFiles } from "../member/snapshot/snapshot-files.ts";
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

const noDisk = (): Promise<never> =>
  Promise.reject(
    new StatusError(Status.FAILED_PRECONDITION, "an in-memory member cannot create snapshots"),
  );

/** The SnapshotFiles of a member without a data directory. */
export const noSnapshotFiles: SnapshotFiles = {
  write: noDisk,
  prepare: noDisk,
  install: noDisk,
  open: noDisk,
  defragment: () => Promise.resolve(),
  close: () => Promise.resolve(),
};
