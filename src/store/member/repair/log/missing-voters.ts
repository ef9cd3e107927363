// Finds the addresses of the voters that a member in doubt waits for. Its own membership may be
// empty or outdated, and the reports of its peers name only ids. Two such members would otherwise
// wait for each other forever.

import type { Member } from "../../../../wire/generated/rpc.ts";
import type { Transport } from "../../../peer/types.ts";
import type { LogDoubt } from "../../../raft/doubt/doubt.ts";
import type { MemberDependencies, MemberOptions } from "../../replica/member-options.ts";
import { askPeers, listPeerUrls } from "./rejoin.ts";

export function connectMissingVoters(
  doubt: LogDoubt,
  transport: Transport,
  known: readonly Member[],
  options: MemberOptions,
  dependencies: MemberDependencies,
): void {
  const { onWaiting } = doubt;
  let isAsking = false;
  const connect = async (ids: readonly bigint[]): Promise<void> => {
    isAsking = true;
    // The next verdict repeats a failed attempt.
    const urls = await listPeerUrls(options, dependencies, known).catch(() => []);
    const clusters = await askPeers(urls, options, dependencies);
    isAsking = false;
    for (const { ID, peerURLs } of clusters.flatMap(({ members }) => members))
      if (ids.includes(ID)) transport.addPeer(ID, peerURLs);
  };
  doubt.onWaiting = (verdict) => {
    onWaiting?.(verdict);
    if (verdict.kind !== "unreported" || isAsking) return;
    const unknown = verdict.missing.filter(
      (id) => !transport.health().some((peer) => peer.id === id),
    );
    if (unknown.length > 0) void connect(unknown);
  };
}
