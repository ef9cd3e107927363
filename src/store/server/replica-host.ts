// Serves each replica that a member opens, at its start and after every repair. The
// listeners and the gate outlive the replicas. Everything else is rebuilt for each replica and
// released when it fails, so that no cache or stream carries the damaged state over.

import { markHandled } from "../../base/async/mark-handled.ts";
import { withResolvers } from "../../base/async/with-resolvers.ts";
import type { Logger } from "../../base/log/logger.ts";
import { formatDuration } from "../../base/text/durations.ts";
import { failedReadinessChecks } from "../api/http/health-endpoints.ts";
import { healthSourceOf } from "../api/http/health-source.ts";
import { registerNetworkMetrics } from "../api/metrics/network-metrics.ts";
import type { ServerConfig } from "../config/server-config.ts";
import { CommandField } from "../member/apply/command-field.ts";
import { untilExpired } from "../member/leases/lease-expirer.ts";
import { PeriodicMaintenance } from "../member/maintenance/periodic-maintenance.ts";
import type { OpenedMember } from "../member/open-member.ts";
import type { RepairingMemberHandler } from "../member/repair-loop.ts";
import type { MemberReplica } from "../member/replica/member-replica.ts";
import type { ClientListeners } from "./client-listeners.ts";
import type { GatedServices } from "./gated-services.ts";
import { versionsOf } from "./member-http.ts";
import { MemberRemovedError } from "./member-removed-error.ts";
import { memberServices, type ServiceDependencies } from "./member-services.ts";
import type { PeerExtension, PeerNetwork } from "./peer-network.ts";

export interface ReplicaHostDependencies extends ServiceDependencies {
  readonly gated: GatedServices;
  readonly listeners: ClientListeners;
  readonly network: PeerNetwork | undefined;
  readonly peerExtension: PeerExtension | undefined;
  readonly isEmbedded?: boolean;
  readonly advertisedUrls: () => readonly string[];
}

/** This is below the default timeout of `portal healthcheck`, so that it can report the cause. */
const readinessTimeoutMs = 3000;

export class ReplicaHost implements RepairingMemberHandler {
  readonly #outcome = withResolvers<never>();
  /** Rejects if the member fails permanently or is removed. It never resolves. */
  readonly failure = markHandled(this.#outcome.promise);
  readonly #config: ServerConfig;
  readonly #dependencies: ReplicaHostDependencies;
  #current: { readonly replica: MemberReplica; readonly ended: AbortController } | undefined;
  #isStopped = false;
  #takeover: Promise<void> | undefined;

  constructor(config: ServerConfig, dependencies: ReplicaHostDependencies) {
    this.#config = config;
    this.#dependencies = dependencies;
  }

  onOpened(opened: OpenedMember): void {
    if (this.#isStopped) return;
    const ended = new AbortController();
    this.#current = { replica: opened.replica, ended };
    this.#serve(opened, ended.signal).catch((error: unknown) => {
      if (!ended.signal.aborted) this.#outcome.reject(error);
    });
  }

  onSuspended(cause: Error): void {
    this.#current?.ended.abort(cause);
    this.#current = undefined;
    this.#dependencies.listeners.suspend();
    this.#dependencies.network?.suspendHttp();
  }

  onFatal(error: Error): void {
    this.#current?.ended.abort(error);
    // An embedding program may keep running, and the member must then not look alive.
    if (!this.#current) this.#dependencies.gate.onClosing();
    this.#outcome.reject(error);
  }

  onRemoved(): void {
    this.#outcome.reject(new MemberRemovedError());
  }

  /** Ends the background work, and ignores any replica that a repair still opens. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#current?.ended.abort();
    // Closing the member undoes an unfinished takeover, so the two must not overlap.
    await Promise.allSettled([this.#takeover]);
  }

  async failedChecks(): Promise<readonly string[]> {
    const { gate } = this.#dependencies;
    if (!this.#current || gate.isStarting) return [gate.damage ?? "the member is not serving"];
    return failedReadinessChecks(healthSourceOf(this.#current.replica, readinessTimeoutMs, gate));
  }

  createMaintenance(replica: MemberReplica): PeriodicMaintenance {
    const { member, clock, log, network } = this.#dependencies;
    return new PeriodicMaintenance(
      { ...this.#config.maintenance, requestTimeoutMs: member.requestTimeoutMs },
      { replica, clock, log, peerClient: network?.dependencies.peerClient },
    );
  }

  async #serve(opened: OpenedMember, ended: AbortSignal): Promise<void> {
    const { replica } = opened;
    const { member, gate, gated, network, peerExtension, clock, log } = this.#dependencies;
    warnOfSlowApplies(replica, this.#config, log);
    gated.services = memberServices(replica, ended, this.#config, this.#dependencies);
    const { callers, registry } = gated.services;
    gate.onOpened(clock, member.electionTimeoutMs);
    replica.service.subscribe(() => gate.onServiceChanged(replica.service.sendsAway));
    if (network) {
      const versions = () => versionsOf(replica);
      const isDowngrading = () => replica.downgrade.enabled;
      network.serveHttp({ replica, callers, versions, isDowngrading }, gate);
      const { metrics } = network;
      const peers = () => replica.peers();
      if (metrics) registerNetworkMetrics(registry, { memberId: replica.memberId, metrics, peers });
      await peerExtension?.onOpened?.(replica, network);
    }
    ended.throwIfAborted();
    await replica.publish({ name: member.name, clientUrls: this.#dependencies.advertisedUrls() });
    log.named("api/server").info("published local member to cluster through raft", {
      "local-member-id": replica.memberId.toString(16),
      "cluster-id": replica.clusterId.toString(16),
    });
    if (this.#dependencies.isEmbedded && replica.canReadNow())
      await untilExpired(replica, clock.now());
    ended.throwIfAborted();
    this.#takeover = opened.finishTakeover();
    await this.#takeover;
    if (network) await peerExtension?.onCaughtUp?.(network, ended);
    ended.throwIfAborted();
    const maintenance = this.createMaintenance(replica);
    maintenance.start();
    ended.addEventListener("abort", () => maintenance.stop());
    // This comes last, because a waiting request runs at once and may find damage.
    gate.onComplete();
  }
}

function warnOfSlowApplies({ metrics }: MemberReplica, config: ServerConfig, log: Logger): void {
  const { warnApplyMs } = config;
  const logger = log.named("node/apply");
  metrics.applyTimes.warnMs = warnApplyMs;
  metrics.applyTimes.onSlow = (field, commands, totalMs) => {
    const command = Object.entries(CommandField).find(([, number]) => number === field)?.[0];
    logger.warn("apply request took too long", {
      took: formatDuration(totalMs),
      "expected-duration": formatDuration(warnApplyMs),
      command: command ?? String(field),
      commands,
    });
  };
}
