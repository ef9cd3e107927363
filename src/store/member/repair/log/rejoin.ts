// Finds the identity of a member that has lost its log, by asking the other members. It keeps its
// id, so the membership does not change. Its doubt keeps it from breaking earlier promises.

import { orAborted } from "../../../../base/async/abort.ts";
import { firstMatch } from "../../../../base/async/concurrently.ts";
import { Status, StatusError } from "../../../../base/status.ts";
import { delay } from "../../../../io/time/delay.ts";
import type { Member } from "../../../../wire/generated/rpc.ts";
import { noPeerClient, unreachable } from "../../../peer/no-peers.ts";
import { collectAnswers, type PeerTimeouts, peerTimeoutMs } from "../../../peer/peer-answers.ts";
import type { RemoteCluster } from "../../../peer/peer-client.ts";
import type { BootstrapState } from "../../membership/bootstrap.ts";
import { sameUrls, sameUrlTexts } from "../../membership/same-urls.ts";
import type { MemberDependencies, MemberOptions } from "../../replica/member-options.ts";
import { RepairRecord } from "../repair-record.ts";

const minWaitMs = 2000;
const retryMs = 500;
/** The other members may be starting too, for example after a power cut. */
const defaultPatienceMs = 10_000;

/** `stored` is the membership in the database, which is empty if that is lost too. */
export async function findOwnMember(
  options: MemberOptions,
  dependencies: MemberDependencies,
  stored: readonly Member[],
  patienceMs = defaultPatienceMs,
): Promise<BootstrapState> {
  const { clock, signal, lookUpHost = unreachable } = dependencies;
  const { facts, membership } = await new RepairRecord(options, dependencies).load();
  const urls = await listPeerUrls(options, dependencies, [...stored, ...membership.list()]);
  const ownUrls = [...options.peerUrls].sort();
  for (const endMs = clock.now() + patienceMs; ; await delay(clock, retryMs, signal)) {
    signal?.throwIfAborted();
    const asked = askPeers(urls, options, dependencies);
    const clusters = await (signal ? orAborted(asked, signal) : asked);
    for (const { clusterId, members } of clusters) {
      const own =
        members.find(({ peerURLs }) => sameUrlTexts(peerURLs, ownUrls)) ??
        (await firstMatch(members, ({ peerURLs }) => sameUrls(peerURLs, ownUrls, lookUpHost)));
      // A database that shares no member with the cluster has another history.
      const isForeign =
        stored.length > 0 && !stored.some(({ ID }) => members.some((one) => one.ID === ID));
      if (own && !isForeign) return { memberId: own.ID, clusterId, founders: [], members };
    }
    // This needs the flag, because the logs of all members may be on a volume that is not mounted.
    if (clusters.length === 0 && options.rejoin && facts.ids && membership.list().length > 1) {
      const [memberId, clusterId] = [BigInt(facts.ids[0]), BigInt(facts.ids[1])];
      return { memberId, clusterId, founders: [], members: membership.list() };
    }
    if (clusters.length < urls.length && clock.now() < endMs) continue;
    if (clusters.length === 0) {
      throw refusal(
        "no other member answers",
        options.rejoin
          ? "Check that --initial-cluster lists the other members, and that one of them is running."
          : "This member's log is missing. Put it back, start another member, or give the log up with --rejoin.",
      );
    }
    throw refusal(
      `it does not know this member (${ownUrls.join(", ")})`,
      "Set --initial-advertise-peer-urls as `portal member list` shows them. If the member was removed, add it with `portal member add` and empty its data directory.",
    );
  }
}

/** This is no BootstrapError, which tells a caller that the directory holds no data. */
function refusal(cause: string, remedy: string): StatusError {
  const text = `Cannot rejoin the cluster: ${cause}. ${remedy}`;
  return new StatusError(Status.FAILED_PRECONDITION, text);
}

/** Resolves to the URLs of the other members, from `known` and from the flags. */
export async function listPeerUrls(
  { name, peerUrls, initialCluster }: MemberOptions,
  { listMembers }: MemberDependencies,
  known: readonly Member[],
): Promise<string[]> {
  const named = (await listMembers?.({ name, peerUrls })) ?? initialCluster;
  const all = [...known.flatMap((one) => one.peerURLs), ...named.flatMap((one) => one.peerUrls)];
  return [...new Set(all)].filter((url) => !peerUrls.includes(url));
}

/** Resolves to the memberships of the peers that answer. */
export async function askPeers(
  urls: readonly string[],
  timeouts: PeerTimeouts,
  { clock, peerClient = noPeerClient }: MemberDependencies,
): Promise<RemoteCluster[]> {
  const replies = urls.map((url) => peerClient.members(url, peerTimeoutMs(timeouts)));
  // A peer that has lost its own membership can neither confirm nor deny this member's.
  const hasMembers = (cluster?: RemoteCluster): cluster is RemoteCluster =>
    Boolean(cluster?.members.length);
  return (await collectAnswers(clock, minWaitMs, replies, hasMembers)).filter(hasMembers);
}
