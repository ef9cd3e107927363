// Schedules a member's periodic maintenance: auto-compaction, corruption checks and clearing the
// NOSPACE alarm. The policies are in the neighboring files. This class supplies the timers, the
// peer requests and the proposals.

import type { Logger } from "../../../base/log/logger.ts";
import { formatDuration } from "../../../base/text/durations.ts";
import type { Clock, Timer } from "../../../io/time/clock.ts";
import { EtcdErrors, toStatusError } from "../../../wire/errors.ts";
import { AlarmRequest, CompactionRequest } from "../../../wire/generated/rpc.ts";
import type { PeerClient } from "../../peer/peer-client.ts";
import { type Alarm, AlarmType } from "../apply/alarm-set.ts";
import { CommandField } from "../apply/command-field.ts";
import type { Replica, ReplicaStatus } from "../replica/replica.ts";
import type { AutoCompactionSettings } from "./auto-compaction.ts";
import { AutoCompactor } from "./auto-compactor.ts";
import { CorruptionChecks } from "./corruption-checks.ts";

export interface PeriodicMaintenanceOptions {
  readonly autoCompaction: AutoCompactionSettings | undefined;
  /** Interval of the periodic corruption check, or 0 to disable it. */
  readonly corruptCheckMs: number;
  readonly compactHashCheckMs: number;
  readonly autoDisarm: boolean;
  readonly requestTimeoutMs: number;
}

export interface PeriodicMaintenanceDependencies {
  readonly replica: Replica;
  readonly clock: Clock;
  readonly log: Logger;
  /** Undefined for a member without peers. */
  readonly peerClient?: PeerClient | undefined;
}

const disarmCheckMs = 1000;
const alarmActions = { activate: 1, deactivate: 2 } as const;
type AlarmAction = (typeof alarmActions)[keyof typeof alarmActions];

export class PeriodicMaintenance {
  readonly #options: PeriodicMaintenanceOptions;
  readonly #dependencies: PeriodicMaintenanceDependencies;
  readonly #checks: CorruptionChecks;
  readonly #compactor: AutoCompactor | undefined;
  readonly #abort = new AbortController();
  readonly #timers = new Map<string, Timer>();

  constructor(options: PeriodicMaintenanceOptions, dependencies: PeriodicMaintenanceDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    const { replica, clock } = dependencies;
    const { autoCompaction, requestTimeoutMs } = options;
    this.#checks = new CorruptionChecks({
      ...dependencies,
      signal: this.#abort.signal,
      requestTimeoutMs,
      log: dependencies.log.named("etcdserver/corrupt"),
      raiseCorrupt: (id) => void this.#alarm(alarmActions.activate, id, AlarmType.corrupt),
    });
    if (autoCompaction === undefined) return;
    this.#compactor = new AutoCompactor(autoCompaction, {
      clock,
      log: dependencies.log.named(`v3compactor/${autoCompaction.mode}`),
      isLeader: () => replica.isLeader,
      currentRevision: () => replica.store.currentRevision,
      compact: (revision) =>
        replica.proposeAsync(
          CommandField.compaction,
          CompactionRequest.encode({ revision, physical: false }).finish(),
        ),
    });
  }

  /**
   * Runs the initial corruption check. Rejects with a DataInconsistencyError if this member's data
   * differs from its peers' data.
   */
  checkBeforeServing(): Promise<void> {
    return this.#checks.initial();
  }

  start(): void {
    const { corruptCheckMs, compactHashCheckMs, autoDisarm } = this.#options;
    const { log, replica } = this.#dependencies;
    this.#compactor?.start();
    if (corruptCheckMs > 0) {
      log.named("etcdserver/server").info("enabled corruption checking", {
        "local-member-id": replica.memberId.toString(16),
        interval: formatDuration(corruptCheckMs),
      });
      this.#every("corrupt", corruptCheckMs, () =>
        this.#checkAsLeader(() => this.#checks.periodic()),
      );
    }
    if (compactHashCheckMs > 0) {
      this.#every("compactions", compactHashCheckMs, () =>
        this.#checkAsLeader(() => this.#checks.compactions()),
      );
    }
    if (autoDisarm) this.#every("disarm", disarmCheckMs, () => this.#disarm());
  }

  stop(): void {
    this.#abort.abort(toStatusError(EtcdErrors.stopped));
    this.#compactor?.stop();
    for (const timer of this.#timers.values()) timer.cancel();
  }

  /**
   * Runs `round` repeatedly, with `ms` between the end of one round and the start of the next.
   * `round` must not reject.
   */
  #every(name: string, ms: number, round: () => Promise<void>): void {
    const schedule = () => {
      if (this.#abort.signal.aborted) return;
      const begin = () => void round().finally(schedule);
      this.#timers.set(name, this.#dependencies.clock.setTimer(ms, begin, { unref: true }));
    };
    schedule();
  }

  async #checkAsLeader(check: () => Promise<void>): Promise<void> {
    if (!this.#dependencies.replica.isLeader) return;
    try {
      await check();
    } catch (error) {
      if (this.#abort.signal.aborted) return;
      this.#dependencies.log.named("etcdserver/server").warn("failed to check hash KV", { error });
    }
  }

  async #disarm(): Promise<void> {
    const { replica, log } = this.#dependencies;
    const status = replica.status();
    if (!shouldDisarm(replica.memberId, replica.alarms(), status)) return;
    log.named("node/upkeep").info("space is available again; disarming the NOSPACE alarm", {
      "local-member-id": replica.memberId.toString(16),
      "in-use-bytes": status.dbSizeInUseBytes,
      "quota-bytes": status.quotaBytes,
    });
    await this.#alarm(alarmActions.deactivate, replica.memberId, AlarmType.noSpace);
  }

  /** Proposes an alarm change and logs a failure. A later round that finds the same state retries. */
  async #alarm(action: AlarmAction, memberID: bigint, alarm: number): Promise<void> {
    const { replica, log } = this.#dependencies;
    const request = AlarmRequest.fromPartial({ action, memberID, alarm: alarm as never });
    try {
      await replica.proposeAsync(CommandField.alarm, AlarmRequest.encode(request).finish());
    } catch (error) {
      const logger = log.named("node/upkeep");
      const fields = { "member-id": memberID.toString(16), error };
      if (alarm === AlarmType.corrupt) {
        // This matters during shutdown too, because the cluster keeps serving the divergent data.
        logger.error(
          "failed to raise the CORRUPT alarm; the cluster may still accept writes",
          fields,
        );
      } else if (!this.#abort.signal.aborted) {
        logger.warn("failed to disarm the NOSPACE alarm; it will be retried", fields);
      }
    }
  }
}

/** Fraction of the quota that must be free. */
const minFreeFraction = 0.1;

/**
 * The rule for --auto-disarm. A member clears its own NOSPACE alarm once enough of its quota is
 * free that the next few writes will not raise it again.
 */
export function shouldDisarm(
  memberId: bigint,
  alarms: readonly Alarm[],
  { dbSizeInUseBytes, quotaBytes }: Pick<ReplicaStatus, "dbSizeInUseBytes" | "quotaBytes">,
): boolean {
  const isRaised = alarms.some(
    (alarm) => alarm.memberId === memberId && alarm.type === AlarmType.noSpace,
  );
  return isRaised && dbSizeInUseBytes <= quotaBytes * (1 - minFreeFraction);
}
