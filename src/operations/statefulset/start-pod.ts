// Starts the member of a StatefulSet's pod. A volume with a member is restarted. Otherwise the pod
// reports its vacant volume on the peer port until it may found the cluster or the leader has added
// it. Data is deleted only after the leader of the same cluster has added the pod under a new id.
// docs/internals/membership.md explains the design.

import { markHandled } from "../../base/async/mark-handled.ts";
import { errorText } from "../../base/error-text.ts";
import type { Logger } from "../../base/log/logger.ts";
import type { Disk } from "../../io/disk/disk.ts";
import type { Clock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import { ConfigError } from "../../store/config/config-error.ts";
import type { ServerConfig } from "../../store/config/server-config.ts";
import { ServerTls } from "../../store/config/tls/server-tls.ts";
import { requireNoRestore } from "../../store/member/disk/member-folders.ts";
import { BootstrapError } from "../../store/member/membership/bootstrap-error.ts";
import { NotVoterError } from "../../store/member/membership/force-new-cluster.ts";
import { clusterIdOf, memberIdOf } from "../../store/member/membership/identity.ts";
import type { MemberOptions, TransportIdentity } from "../../store/member/open-member.ts";
import type { Replica } from "../../store/member/replica/replica.ts";
import { announceCertificates } from "../../store/server/announce-certificates.ts";
import { ClientListeners } from "../../store/server/client-listeners.ts";
import { GatedServices } from "../../store/server/gated-services.ts";
import { MemberRemovedError } from "../../store/server/member-removed-error.ts";
import { type PeerExtension, PeerNetwork } from "../../store/server/peer-network.ts";
import {
  type RunningServer,
  type StartOptions,
  startServer,
} from "../../store/server/start-server.ts";
import { awaitInbound } from "./await-inbound.ts";
import type { ControlPlane } from "./kubernetes-api.ts";
import { nextStart, type Start } from "./next-start.ts";
import { maxPods, ordinalsOf } from "./pod-names.ts";
import {
  type PodState,
  podStatePath,
  podStateReply,
  probePods,
  type VacantVolume,
} from "./pod-state.ts";
import { PodVolume } from "./pod-volume.ts";
import {
  ForeignVolumeError,
  isUnclaimed,
  Reconciler,
  type ReconcilerOptions,
} from "./reconciler.ts";
import { RootUser, readRootPassword } from "./root-user.ts";
import { StatusLog } from "./status-log.ts";

export interface PodOptions extends ReconcilerOptions {
  readonly config: ServerConfig;
  /** The file with the password of root, or "" to leave authentication alone. */
  readonly rootPasswordFile: string;
  /** The name of the StatefulSet's volume claim template, or "" to ignore the claims. */
  readonly claimTemplate: string;
}

export interface PodDependencies extends Pick<StartOptions, "onDiskMonitor"> {
  readonly controlPlane: ControlPlane;
  readonly disk: Disk;
  readonly clock: Clock;
  readonly log: Logger;
  /** Aborts the start. */
  readonly signal: AbortSignal;
}

/** How to open the member, and a check of its ids before it contacts any peer. */
interface Launch {
  readonly member: Partial<ServerConfig["member"]> & Pick<MemberOptions, "forcesOnlyVoter">;
  readonly checkIdentity?: (identity: TransportIdentity) => void;
}

/** Resolves when the member serves, which can take any length of time. */
export function startPod(
  options: PodOptions,
  dependencies: PodDependencies,
): Promise<RunningServer> {
  return new PodStart(options, dependencies).run();
}

class PodStart {
  readonly #options: PodOptions;
  readonly #dependencies: PodDependencies;
  readonly #volume: PodVolume;
  readonly #log: Logger;
  readonly #peerUrls: readonly string[];

  constructor(options: PodOptions, dependencies: PodDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    this.#volume = new PodVolume(options.config.dataDir, dependencies.disk);
    this.#log = dependencies.log.named("cli/statefulset");
    this.#peerUrls = options.config.member.peerUrls;
  }

  async run(): Promise<RunningServer> {
    const { disk, clock, signal } = this.#dependencies;
    // A volume with an interrupted restore is not empty, so it must not found a cluster.
    await requireNoRestore(disk, this.#options.config.dataDir);
    let launch = (await this.#volume.hasMemberFolder())
      ? await this.#restart()
      : await this.#awaitAdmission("empty");
    for (;;) {
      try {
        return await this.#launch(launch);
      } catch (error) {
        if (error instanceof NotVoterError) {
          this.#log.error("ignoring recoverFrom", { reason: error.message, hint: error.hint });
          launch = await this.#restart();
          continue;
        }
        // A member bootstraps only if its log has no entry, so that error proves the volume empty.
        const isEmpty = error instanceof BootstrapError;
        if (!isEmpty && !(error instanceof MemberRemovedError)) throw error;
        this.#log.info("the volume holds no current member", { reason: errorText(error) });
        await delay(clock, this.#options.intervalMs / 4, signal);
        launch = await this.#awaitAdmission(isEmpty ? "empty" : "removed");
      }
    }
  }

  async #restart(): Promise<Launch> {
    const { controlPlane } = this.#dependencies;
    const { name } = this.#options.config.member;
    // An outage of the API server must not keep a member down. The reconciler repeats the check.
    const record = await controlPlane.readRecord().catch((error: unknown) => {
      this.#log.warn("starting without the cluster record", { reason: errorText(error) });
      return undefined;
    });
    const forceNewCluster = record?.recoverFrom === name;
    if (record && forceNewCluster) {
      // The request is cleared first, because a second forced start would remove the new members.
      await controlPlane.writeRecord({ ...record, recoverFrom: undefined });
      this.#log.warn("continuing the cluster from this member alone, as recoverFrom requests");
    }
    const recordedId = record?.clusterId;
    return {
      // With no peer to ask, a member whose log is empty fails to bootstrap instead of founding.
      member: { clusterState: "existing", forceNewCluster, forcesOnlyVoter: true },
      checkIdentity: ({ clusterId }) => {
        if (recordedId !== undefined && recordedId !== clusterId)
          throw new ForeignVolumeError(clusterId, recordedId);
      },
    };
  }

  async #awaitAdmission(volume: VacantVolume): Promise<Launch> {
    const { config, intervalMs } = this.#options;
    const { disk, clock, log, signal } = this.#dependencies;
    const status = new StatusLog("waiting to become a member", this.#log, clock);
    const extension = this.#reporting(() => ({ kind: volume }));
    // The pod has no member yet, but it must already pass its liveness probe.
    const gated = new GatedServices(config);
    const listeners = new ClientListeners(config, gated, await ServerTls.load(config), log);
    const network = await PeerNetwork.open(config, disk, log, clock, extension);
    const expiryLog = announceCertificates(gated.gate, listeners, network, log);
    try {
      await listeners.open();
      for (;;) {
        signal.throwIfAborted();
        try {
          const launch = await this.#tryAdmission(volume, network, status);
          if (launch !== undefined) {
            await this.#volume.discardMember(this.#log);
            return launch;
          }
        } catch (error) {
          status.report(errorText(error));
        }
        await delay(clock, intervalMs / 2, signal);
      }
    } finally {
      expiryLog.close();
      await Promise.all([listeners.close(0), network.close()]);
    }
  }

  async #tryAdmission(
    volume: VacantVolume,
    network: PeerNetwork,
    status: StatusLog,
  ): Promise<Launch | undefined> {
    const { names, rootPasswordFile } = this.#options;
    const { controlPlane } = this.#dependencies;
    const replicas = await controlPlane.replicas();
    const record = await controlPlane.readRecord();
    const pendingToken = await this.#volume.foundingToken();
    const pendingId = pendingToken === undefined ? undefined : this.#clusterIdOf(pendingToken);
    // During a scale-down, the leader can be a pod beyond the replicas.
    const ordinals = ordinalsOf(record.clusterId === undefined ? replicas : maxPods);
    const pods = await probePods(ordinals, names, network);
    const view = { names, volume, replicas, recordedId: record.clusterId, pendingId, pods };
    const start = nextStart(view);
    if (start.kind === "join") return this.#join(start);
    if (start.kind === "wait") {
      status.report(start.reason, start.advice);
      return undefined;
    }
    // A cluster that is meant to have users must not come up without them.
    if (rootPasswordFile !== "") await readRootPassword(rootPasswordFile);
    const isResuming = record.clusterId !== undefined && pendingToken !== undefined;
    if (!isResuming) await this.#checkSpareClaims(replicas);
    const clusterToken = isResuming ? pendingToken : await this.#volume.beginFounding();
    const clusterId = this.#clusterIdOf(clusterToken);
    await controlPlane.writeRecord({ ...record, clusterId, isForming: true });
    this.#log.info("founding the cluster", { "cluster-id": clusterId.toString(16) });
    return { member: { clusterState: "new", clusterToken } };
  }

  /** Rejects if a volume beyond the replicas exists, because no pod can report that it is empty. */
  async #checkSpareClaims(replicas: number): Promise<void> {
    const { names, claimTemplate } = this.#options;
    if (claimTemplate === "") return;
    const spare = ordinalsOf(maxPods).slice(replicas);
    const claims = spare.map((ordinal) => `${claimTemplate}-${names.nameOf(ordinal)}`);
    const { controlPlane } = this.#dependencies;
    const isBound = await Promise.all(claims.map((claim) => controlPlane.hasVolume(claim)));
    if (!isBound.includes(true)) return;
    const bound = claims.filter((_, at) => isBound[at]).join(", ");
    const needed = replicas + isBound.lastIndexOf(true) + 1;
    throw new ConfigError(
      `volumes beyond the replicas may hold a cluster (${bound}). Scale to ${needed} replicas to continue it, or delete those claims`,
    );
  }

  #join({ clusterId, memberId, roster }: Extract<Start, { kind: "join" }>): Launch {
    const { name } = this.#options.config.member;
    this.#log.info("joining as a learner", { "member-id": memberId.toString(16) });
    const initialCluster = roster.map(({ memberId: id, peerUrls }) => ({
      name: id === memberId ? name : id.toString(16),
      peerUrls,
    }));
    return {
      member: { clusterState: "existing", initialCluster },
      // The bootstrap takes its id from any peer, and a lagging one may still list the lost member.
      checkIdentity: (identity) => {
        if (identity.clusterId !== clusterId || identity.memberId !== memberId)
          throw new BootstrapError("a peer reported an outdated membership");
      },
    };
  }

  async #launch({ member, checkIdentity }: Launch): Promise<RunningServer> {
    const { config } = this.#options;
    const { clock, log, signal } = this.#dependencies;
    let opened: { readonly replica: Replica; readonly network: PeerNetwork } | undefined;
    const peerExtension: PeerExtension = {
      ...this.#reporting(() => (opened ? stateOf(opened.replica) : { kind: "starting" })),
      checkIdentity,
      onOpened: async (replica, network) => {
        await this.#checkPeerUrl(replica);
        opened = { replica, network };
        await this.#awaitAuthentication(replica);
      },
      onCaughtUp: (network, ended) => awaitInbound(network, { clock, log: this.#log }, ended),
    };
    // A learner whose pod is down must not use up the only place for learners.
    const settings = { ...config.member, maxLearners: maxPods, ...member };
    const server = await startServer({ ...config, member: settings }, log, {
      signal,
      onDiskMonitor: this.#dependencies.onDiskMonitor,
      peerExtension,
    });
    try {
      await this.#volume.endFounding();
    } catch (error) {
      await server.close();
      throw error;
    }
    const current = () => opened as NonNullable<typeof opened>;
    return this.#supervise(server, () => current().replica, current().network);
  }

  /**
   * Throws if the other members know this one under another URL. It could still become ready over
   * its outgoing connections, so a rolling update would continue until no member can be reached.
   * The only member of a cluster has no peer to lose, and adopts the new URL.
   */
  async #checkPeerUrl(replica: Replica): Promise<void> {
    const { names } = this.#options;
    const url = names.peerUrlOf(names.own);
    const own = replica.members().find(({ ID }) => ID === replica.memberId);
    if (own === undefined || own.peerURLs.includes(url)) return;
    const isAlone = () => replica.members().length === 1 && own.name === names.nameOf(names.own);
    // The rest of the log may add members.
    if (isAlone()) await replica.readIndexAsync();
    if (isAlone()) return replica.reconfigurer.updateMember(own.ID, [url]);
    throw new ConfigError(`the volume's member has the peer URL ${own.peerURLs}, not ${url}`, {
      hint: "Peer TLS and the cluster domain can change only with one replica, so roll back the release. If the volume is another pod's, delete its claim and then this pod.",
    });
  }

  /**
   * Keeps clients out until this member enforces authentication. A follower also
   * enables it, because in a rolling update the leader may still run without the password file.
   */
  async #awaitAuthentication(replica: Replica): Promise<void> {
    const rootUser = this.#rootUserOf(() => replica);
    if (rootUser === undefined) return;
    const waiting = "refusing clients until authentication is enabled";
    const status = new StatusLog(waiting, this.#log, this.#dependencies.clock);
    try {
      do {
        try {
          // A member that is still catching up must not mistake its own state for the cluster's.
          if (!replica.auth.enabled) await replica.readIndexAsync();
          // A restored leader also replaces the backup's password before any client can use it.
          const isLeader = replica.raftStatus().role === "leader";
          if (isLeader || !replica.auth.enabled) await rootUser.ensure();
        } catch (error) {
          if (replica.isStopped) throw error;
          if (replica.auth.enabled) return;
          status.report(errorText(error));
          await delay(this.#dependencies.clock, this.#options.intervalMs / 2);
        }
      } while (!replica.auth.enabled);
    } finally {
      await rootUser.close();
    }
  }

  #supervise(server: RunningServer, replica: () => Replica, network: PeerNetwork): RunningServer {
    const { controlPlane, clock } = this.#dependencies;
    const log = this.#log;
    const rootUser = this.#rootUserOf(replica);
    const dependencies = { replica, network, controlPlane, rootUser, clock, log };
    const reconciler = new Reconciler(this.#options, dependencies);
    const failure = Promise.race([server.failure, reconciler.failure]);
    const stopped = new AbortController();
    markHandled(failure.finally(() => stopped.abort()));
    const close = async () => {
      await reconciler.awaitScaleDown(stopped.signal);
      await reconciler.close();
      await server.close();
    };
    return { ...server, failure, close };
  }

  #rootUserOf(replica: () => Replica): RootUser | undefined {
    const { config, rootPasswordFile: passwordFile } = this.#options;
    if (passwordFile === "") return undefined;
    const { bcryptCost } = config.auth;
    return new RootUser({ passwordFile, bcryptCost }, { replica, log: this.#log });
  }

  #reporting(state: () => PodState | Promise<PodState>): PeerExtension {
    const { names } = this.#options;
    const answer = async () => podStateReply(names.peerUrlOf(names.own), await state());
    return { path: podStatePath, answer };
  }

  #clusterIdOf(token: string): bigint {
    return clusterIdOf([memberIdOf(this.#peerUrls, token)]);
  }
}

async function stateOf(replica: Replica): Promise<PodState> {
  const state = {
    kind: "member",
    clusterId: replica.clusterId,
    memberId: replica.memberId,
  } as const;
  if (replica.raftStatus().role !== "leader") return state;
  try {
    await replica.readIndexAsync();
  } catch {
    return state;
  }
  const roster = replica.members().map((member) => ({
    memberId: member.ID,
    peerUrls: member.peerURLs,
    isUnclaimed: isUnclaimed(member, replica),
  }));
  return { ...state, roster };
}
