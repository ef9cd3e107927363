// Connects the peer transport to the member. It passes incoming messages and transport events to
// the Raft loop, and keeps the transport's peers in sync with the applied membership.

import type { TransportHandler } from "../../peer/types.ts";
import type { Message } from "../../raft/message.ts";
import type { DiskHealth } from "../disk/disk-health.ts";
import { failOverFrom } from "../leadership/fast-failover.ts";
import type { RaftLoop } from "../loop/raft-loop.ts";
import type { MembershipEffect } from "../membership/membership.ts";
import type { PeerReports } from "../service/peer-reports.ts";
import { SnapshotRetries } from "../state-transfer/snapshot-retries.ts";
import type { ReplicaDependencies } from "./replica-options.ts";

export interface TransportBridgeDependencies
  extends Pick<
    ReplicaDependencies,
    "clock" | "raw" | "catchUps" | "transport" | "membership" | "snapshots" | "puller"
  > {
  readonly memberId: bigint;
  readonly loop: RaftLoop;
  readonly diskHealth: DiskHealth;
  readonly reports: Pick<PeerReports, "onGone" | "voters">;
  /** Called when the cluster has removed this member. */
  onRemoved(): void;
  readonly offerDatabase: NonNullable<TransportHandler["offerDatabase"]>;
}

export interface KnownPeer {
  readonly id: bigint;
  readonly urls: readonly string[];
}

/**
 * A removed member keeps running for this long, so that the other members learn from it that the
 * removal is committed.
 */
const removalDelayMs = 1000;

export class TransportBridge {
  /** Receives the incoming messages instead of the loop, once that has stopped. */
  divert: TransportHandler["onMessages"] | undefined;
  readonly #dependencies: TransportBridgeDependencies;
  readonly #retries: SnapshotRetries;

  constructor(dependencies: TransportBridgeDependencies) {
    this.#dependencies = dependencies;
    this.#retries = new SnapshotRetries(dependencies.clock, (id, ok) =>
      dependencies.loop.withCore((raw) => raw.reportSnapshot(id, ok)),
    );
  }

  /**
   * Starts the transport and connects to the current members. `peers` are further members that are
   * known from bootstrap but not yet from the log.
   */
  start(peers: readonly KnownPeer[]): void {
    const { transport, snapshots, raw, loop, catchUps } = this.#dependencies;
    transport.start(this.#handler());
    for (const { id, urls } of peers) transport.addPeer(id, urls);
    for (const { ID, peerURLs } of this.#others()) transport.addPeer(ID, peerURLs);
    this.#dependencies.puller?.discard("when caught up");
    snapshots.start({
      appliedIndex: () => raw.applied,
      onBuilt: (id, sizeBytes) => catchUps.onSnapshotBuilt(id, sizeBytes),
      onFailed: (id) => this.#onSnapshotEnded(id, false),
    });
    loop.isSingleMember = this.isSingleMember();
  }

  /** Returns true if this member is the only voter and there are no learners. */
  isSingleMember(): boolean {
    const { raw, memberId } = this.#dependencies;
    const { voters, learners, votersOutgoing, learnersNext } = raw.confState;
    const others = learners.length + votersOutgoing.length + learnersNext.length;
    return voters.length === 1 && voters[0] === memberId && others === 0;
  }

  /** Updates the transport after a membership change is applied. */
  onMembership(effect: MembershipEffect): void {
    const { transport, loop, clock, memberId } = this.#dependencies;
    loop.isSingleMember = this.isSingleMember();
    if (effect.id === memberId) {
      if (effect.kind === "removed") {
        clock.setTimer(removalDelayMs, () => this.#dependencies.onRemoved(), { unref: true });
      }
      return;
    }
    if (effect.kind === "added") transport.addPeer(effect.id, effect.peerUrls);
    else if (effect.kind === "updated") transport.updatePeer(effect.id, effect.peerUrls);
    else if (effect.kind === "removed") {
      transport.removePeer(effect.id);
      this.#retries.forget(effect.id);
    }
  }

  /**
   * Reconciles the transport's peers with the whole membership, for example after a snapshot is
   * installed.
   */
  syncPeers(): void {
    const { transport, loop } = this.#dependencies;
    loop.isSingleMember = this.isSingleMember();
    const others = this.#others();
    const ids = new Set(others.map((member) => member.ID));
    for (const { id } of transport.health()) if (!ids.has(id)) transport.removePeer(id);
    for (const { ID, peerURLs } of others) {
      transport.addPeer(ID, peerURLs);
      transport.updatePeer(ID, peerURLs);
    }
  }

  #onSnapshotEnded(id: bigint, ok: boolean): void {
    if (!ok) this.#dependencies.catchUps.end(id);
    this.#retries.onEnded(id, ok);
  }

  #others() {
    const { membership, memberId } = this.#dependencies;
    return membership.list().filter((member) => member.ID !== memberId);
  }

  #handler(): TransportHandler {
    const { loop, snapshots, membership, diskHealth, catchUps, puller } = this.#dependencies;
    const onSnapshot = async (message: Message, path: string): Promise<void> => {
      await snapshots.received(message, path);
      diskHealth.onSnapshotSaved();
      loop.receive([message]);
    };
    return {
      onMessages: (messages) => (this.divert ? this.divert(messages) : loop.receive(messages)),
      offerDatabase: this.#dependencies.offerDatabase,
      onUnreachable: (id) => loop.withCore((raw) => raw.reportUnreachable(id)),
      onGone: (id) => {
        catchUps.end(id);
        this.#dependencies.reports.onGone(id);
        loop.withCore((raw) => raw.reportUnreachable(id, true));
        failOverFrom(id, this.#dependencies);
      },
      onSnapshotSent: (id, ok) => {
        snapshots.onSent(id);
        this.#onSnapshotEnded(id, ok);
      },
      isRemoved: (id) => membership.isRemoved(id),
      onRemovedFromCluster: () => this.#dependencies.onRemoved(),
      snapshotPath: (index, term) => {
        // The file of a deposed leader must not end the current download.
        if (term < this.#dependencies.raw.term) return undefined;
        puller?.discard("now");
        return snapshots.pathFor(index);
      },
      onSnapshot,
      onInvitation: async (message, onProgress) =>
        puller?.pull(message, onProgress, onSnapshot) ?? false,
      onSnapshotFailed: (error) => diskHealth.onSnapshotFailed(error),
    };
  }
}
