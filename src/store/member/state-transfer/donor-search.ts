// Chooses a donor among a member's peers, and requests its database. A member that cannot read its
// membership has addresses from the repair record, the flags, the peers' lists and incoming connections.

import { anySignal, orAborted } from "../../../base/async/abort.ts";
import { errorText } from "../../../base/error-text.ts";
import { Status, StatusError } from "../../../base/status.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { waitAtMost } from "../../../io/time/delay.ts";
import type { Member } from "../../../wire/generated/rpc.ts";
import { unreachable } from "../../peer/no-peers.ts";
import { collectAnswers, type PeerTimeouts, peerTimeoutMs } from "../../peer/peer-answers.ts";
import type { PeerClient } from "../../peer/peer-client.ts";
import { formatId } from "../../peer/peer-protocol.ts";
import type { DatabaseOffer, DatabaseRequest, Transport } from "../../peer/types.ts";
import type { HeldBytes } from "../../storage/backend.ts";
import type { BootstrapOptions, ListMembers } from "../membership/bootstrap.ts";
import type { Membership } from "../membership/membership.ts";
import type { DatabaseDownload } from "../snapshot/database-download.ts";
import { unavailable } from "./unavailable.ts";

export interface DonorSearchOptions
  extends Pick<BootstrapOptions, "name" | "peerUrls" | "initialCluster">,
    PeerTimeouts {}

export interface DonorSearchDependencies {
  readonly clock: Clock;
  readonly peerClient?: PeerClient;
  readonly listMembers?: ListMembers;
}

type Peer = Pick<Member, "ID" | "peerURLs"> & Partial<Member>;
type Request = Omit<DatabaseRequest, "isProbe">;

/** The result of probing one of a peer's addresses. */
export interface Candidate {
  readonly id: bigint;
  readonly name: string;
  readonly url: string;
  readonly offer?: DatabaseOffer;
  /** The reason why there is no offer. */
  readonly refusal?: string;
  readonly isUnsupported?: boolean;
  readonly isDamaged?: boolean;
}

const maxPeers = 64;
const noAnswer = "it does not answer";
/** A donor flushes before it sends data, which takes several syncs of a disk that may be slow. */
const transferIdle = { minMs: 10_000, electionTimeouts: 10 };
/** A follower that lags by fewer entries is preferred to the leader, which has more work. */
const leaderPenaltyEntries = 5000;
/**
 * Changing the donor discards all progress, so a stalled download first waits for its current donor.
 * The wait grows with that progress. It is limited, because a quorum may depend on this member.
 */
const donorWait = { bytesPerMs: 10_000, minElectionTimeouts: 3, maxMs: 60_000 };

export class DonorSearch {
  readonly #options: DonorSearchOptions;
  readonly #dependencies: DonorSearchDependencies;
  #request: Request;
  readonly #membership: Membership;
  readonly #peers = new Map<bigint, Peer>();
  /** The number of downloads from each URL. All but the last have failed. */
  readonly #attempts = new Map<string, number>();
  #candidates: readonly Candidate[] = [];
  #transport: Transport | undefined;

  constructor(
    options: DonorSearchOptions,
    dependencies: DonorSearchDependencies,
    request: Request,
    membership: Membership,
  ) {
    this.#options = options;
    this.#dependencies = dependencies;
    this.#request = request;
    this.#membership = membership;
    for (const member of membership.list()) this.add(member);
  }

  /** Sets the committed position up to which later requests ask the peers to apply. */
  askFor(committed: Request["committed"]): void {
    this.#request = { ...this.#request, committed };
  }

  has(id: bigint): boolean {
    return this.#peers.has(id);
  }

  isRemoved(id: bigint): boolean {
    return this.#membership.isRemoved(id);
  }

  add(peer: Peer): void {
    const { ID, peerURLs } = peer;
    if (ID === this.#request.memberId || this.isRemoved(ID) || this.#peers.size >= maxPeers) return;
    this.#peers.set(ID, peer);
    this.#transport?.addPeer(ID, peerURLs);
    this.#transport?.updatePeer(ID, peerURLs);
  }

  /** Adds all present and future peers to `transport`. */
  connect(transport: Transport): void {
    this.#transport = transport;
    for (const peer of this.#peers.values()) this.add(peer);
  }

  healthyVoterBesides(leader: bigint): bigint | undefined {
    return this.#candidates.find(
      ({ id, offer }) => offer && id !== leader && !this.#peers.get(id)?.isLearner,
    )?.id;
  }

  /** Adds the members that any known address of this cluster lists. A late answer still counts. */
  async discover(): Promise<void> {
    const { name, peerUrls, initialCluster, electionTimeoutMs } = this.#options;
    const { clock, peerClient, listMembers } = this.#dependencies;
    const named = (await listMembers?.({ name, peerUrls }).catch(() => {})) ?? initialCluster;
    const known = [...this.#peers.values()].flatMap((peer) => peer.peerURLs);
    const urls = new Set([...known, ...named.flatMap((member) => member.peerUrls)]);
    const ask = async (url: string) => {
      const cluster = await peerClient?.members(url, peerTimeoutMs(this.#options));
      if (cluster?.clusterId === this.#request.clusterId)
        for (const one of cluster.members) this.add(one);
    };
    const asked = [...urls].filter((url) => !peerUrls.includes(url)).map(ask);
    await waitAtMost(clock, 2 * electionTimeoutMs, Promise.allSettled(asked));
  }

  /**
   * Asks every peer what it can offer. Resolves to the answers, with the best donor first. It waits for
   * slow peers unless one that has not failed a download offers `minIndex`.
   */
  async probe(
    signal: AbortSignal,
    minIndex = this.#request.committed.index,
  ): Promise<readonly Candidate[]> {
    const ask = async (peer: Candidate): Promise<Candidate> => {
      try {
        return {
          ...peer,
          offer: await this.#fetch(peer.url, { isProbe: true }, signal, async (offer) => offer),
        };
      } catch (error) {
        const { code } = error as StatusError;
        const [isUnsupported, isDamaged] = [
          code === Status.UNIMPLEMENTED,
          code === Status.DATA_LOSS,
        ];
        return { ...peer, refusal: errorText(error), isUnsupported, isDamaged };
      }
    };
    const peers = [...this.#peers.values()].flatMap(({ ID, name, peerURLs }) =>
      peerURLs.map((url) => ({ id: ID, name: name || `member ${formatId(ID)}`, url })),
    );
    const answers = await collectAnswers(
      this.#dependencies.clock,
      2 * this.#options.electionTimeoutMs,
      peers.map(ask),
      ({ offer, url }) =>
        offer !== undefined && offer.index >= minIndex && !this.#attempts.has(url),
    );
    const attempts = ({ url }: Candidate) => this.#attempts.get(url) ?? 0;
    const score = ({ offer }: Candidate) =>
      (offer?.index ?? 0) - (offer?.isLeader ? leaderPenaltyEntries : 0);
    this.#candidates = peers
      .map((peer, at) => answers[at] ?? { ...peer, refusal: noAnswer })
      .sort((a, b) => attempts(a) - attempts(b) || score(b) - score(a));
    return this.#candidates;
  }

  /** Returns true while the download should wait for the donor with which it began. */
  awaitsDonor(download: DatabaseDownload): boolean {
    const { donor, doneBytes } = download;
    if (doneBytes === 0 || this.#candidates.some(({ id, isDamaged }) => id === donor && isDamaged))
      return false;
    const minMs = donorWait.minElectionTimeouts * this.#options.electionTimeoutMs;
    const waitMs = Math.min(minMs + doneBytes / donorWait.bytesPerMs, donorWait.maxMs);
    return download.stalledMs(this.#dependencies.clock.now()) < waitMs;
  }

  /** Returns the candidates that the next attempt may use. */
  eligible(candidates: readonly Candidate[], download: DatabaseDownload): readonly Candidate[] {
    const { donor } = download;
    if (!this.awaitsDonor(download)) {
      // The current donor still gets the first attempt, for example after a long election.
      const isFirst = ({ id, url }: Candidate) => Number(id === donor && !this.#attempts.has(url));
      return candidates.toSorted((a, b) => isFirst(b) - isFirst(a));
    }
    return candidates.filter(({ id }) => id === donor);
  }

  /** Passes a peer's database to `use`. A failure of the peer or the network is UNAVAILABLE. */
  download<Result>(
    url: string,
    held: HeldBytes,
    signal: AbortSignal,
    use: (offer: DatabaseOffer) => Promise<Result>,
  ): Promise<Result> {
    this.#attempts.set(url, (this.#attempts.get(url) ?? 0) + 1);
    return this.#fetch(url, { isProbe: false, held }, signal, use);
  }

  /** Like `download`, but for the changes at the start of a span of the history. */
  fetchHistory<Result>(
    url: string,
    history: DatabaseRequest["history"],
    signal: AbortSignal,
    use: (offer: DatabaseOffer) => Promise<Result>,
  ): Promise<Result> {
    return this.#fetch(url, { isProbe: false, history }, signal, use);
  }

  async #fetch<Result>(
    url: string,
    { isProbe, held, history }: Pick<DatabaseRequest, "isProbe" | "held" | "history">,
    outer: AbortSignal,
    use: (offer: DatabaseOffer) => Promise<Result>,
  ): Promise<Result> {
    const { clock, peerClient } = this.#dependencies;
    const ended = new AbortController();
    const { signal, dispose } = anySignal([outer, ended.signal]);
    const idleMs = transferIdle.electionTimeouts * this.#options.electionTimeoutMs;
    const timeoutMs = held ? Math.max(idleMs, transferIdle.minMs) : peerTimeoutMs(this.#options);
    // Only the waits for the peer are timed, so that a slow local disk does not end the transfer.
    const fromPeer = async <Value>(work: Promise<Value>): Promise<Value> => {
      const timer = clock.setTimer(timeoutMs, () => ended.abort(unavailable(noAnswer)));
      try {
        return await orAborted(work, signal);
      } catch (error) {
        throw isProbe && error instanceof StatusError ? error : unavailable(errorText(error));
      } finally {
        timer.cancel();
      }
    };
    try {
      const request = { ...this.#request, isProbe, held, history };
      const offer = await fromPeer(
        peerClient?.fetchDatabase?.(url, request, signal) ?? unreachable(),
      );
      const source = offer.chunks[Symbol.asyncIterator]();
      const chunks = { [Symbol.asyncIterator]: () => ({ next: () => fromPeer(source.next()) }) };
      return await use({ ...offer, chunks });
    } finally {
      ended.abort();
      dispose();
    }
  }
}

/** Returns the operator's next step for a member that no peer can help at present. */
export function adviceFor(candidates: readonly Candidate[]): string {
  // Such a peer needs only time, for example to apply more of its log.
  if (candidates.some(({ offer }) => offer)) return "The member keeps trying";
  // etcd and earlier releases can send a database only to an empty member.
  if (candidates.some(({ isUnsupported }) => isUnsupported))
    return "Upgrade another member, or empty this member's data directory and start it with --rejoin";
  const names = new Set(candidates.flatMap(({ name, isDamaged }) => (isDamaged ? [] : [name])));
  const first = names.size > 0 ? `Start or check ${[...names].sort().join(" and ")}. ` : "";
  return `${first}If no member can help, stop them all and run \`portal snapshot salvage\``;
}
