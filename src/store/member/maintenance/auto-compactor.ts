// Runs an auto-compaction policy on a timer, and proposes the due compactions while this member is
// the leader. Followers sample revisions too, so that a new leader continues where the old one
// stopped.

import type { Logger } from "../../../base/log/logger.ts";
import { formatDuration } from "../../../base/text/durations.ts";
import type { Clock, Timer } from "../../../io/time/clock.ts";
import { EtcdErrors, isEtcdError } from "../../../wire/errors.ts";
import {
  type AutoCompaction,
  type AutoCompactionSettings,
  autoCompaction,
} from "./auto-compaction.ts";

export interface AutoCompactorDependencies {
  readonly clock: Clock;
  readonly log: Logger;
  readonly isLeader: () => boolean;
  readonly currentRevision: () => number;
  /** Proposes a compaction. Rejects with a StatusError. */
  readonly compact: (revision: number) => Promise<unknown>;
}

export class AutoCompactor {
  readonly #dependencies: AutoCompactorDependencies;
  readonly #settings: AutoCompactionSettings;
  readonly #rule: AutoCompaction;
  #timer: Timer | undefined;
  #isStopped = false;

  constructor(settings: AutoCompactionSettings, dependencies: AutoCompactorDependencies) {
    this.#settings = settings;
    this.#dependencies = dependencies;
    this.#rule = autoCompaction(settings, dependencies.clock.now());
  }

  start(): void {
    // Periodic mode needs this first sample, because its first compaction is to the revision at
    // startup.
    this.#rule.observe(this.#dependencies.currentRevision());
    this.#schedule();
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  #schedule(): void {
    const { clock } = this.#dependencies;
    this.#timer = clock.setTimer(this.#rule.intervalMs, () => void this.#round(), { unref: true });
  }

  async #round(): Promise<void> {
    const { clock, currentRevision, isLeader } = this.#dependencies;
    if (this.#settings.mode === "revision") this.#rule.observe(currentRevision());
    const revision = isLeader() ? this.#rule.due(clock.now()) : undefined;
    if (revision !== undefined) await this.#compact(revision);
    if (this.#isStopped) return;
    if (this.#settings.mode === "periodic") this.#rule.observe(currentRevision());
    this.#schedule();
  }

  async #compact(revision: number): Promise<void> {
    const { mode, retention } = this.#settings;
    const { clock, log } = this.#dependencies;
    const fields = {
      revision,
      ...(mode === "periodic"
        ? { "compact-period": formatDuration(retention) }
        : { "revision-compaction-retention": retention }),
    };
    log.info(`starting auto ${mode} compaction`, fields);
    const startedMs = clock.now();
    try {
      await this.#dependencies.compact(revision);
    } catch (error) {
      // A revision that is already compacted counts as success.
      if (!isEtcdError(error, EtcdErrors.compacted)) {
        const retry = { "retry-interval": formatDuration(this.#rule.intervalMs) };
        log.warn(`failed auto ${mode} compaction`, { ...fields, ...retry, error });
        return;
      }
    }
    this.#rule.succeeded(revision, clock.now());
    const took = formatDuration(clock.now() - startedMs);
    log.info(`completed auto ${mode} compaction`, { ...fields, took });
  }
}
