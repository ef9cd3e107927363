// Reloads files, such as TLS certificates and the limits file, when they change. The files are
// checked every second. Listeners also check before each TLS handshake, as etcd does. If the new
// files are unusable, the old contents stay in effect and one warning is logged.
//
// The periodic check does not block, because the files may be on a disk that hangs. The check before
// a handshake has to block, so it is skipped while a periodic check is overdue.

import { type BigIntStats, statSync } from "node:fs";
import { readFile, stat } from "node:fs/promises";
import type { Logger } from "../../base/log/logger.ts";
import type { Clock, Timer } from "../../io/time/clock.ts";

const checkIntervalMs = 1000;
const overdueMs = 250;

/** A value that was loaded from a set of files. */
export interface LoadedFiles {
  readonly files: readonly string[];
  /**
   * Fingerprint taken before the files were read, so that the next check detects a change made
   * during the read.
   */
  readonly fingerprint: string;
}

/**
 * Returns a string that changes whenever one of the files is modified, replaced, created or
 * deleted.
 */
export function fingerprintOf(files: readonly string[]): string {
  return files.map(stateOf).join(" ");
}

function stateOf(file: string): string {
  try {
    return describeStats(statSync(file, { bigint: true }));
  } catch (error) {
    return describeError(error);
  }
}

function describeStats(stats: BigIntStats): string {
  return `${stats.ino}/${stats.size}/${stats.mtimeNs}/${stats.ctimeNs}`;
}

function describeError(error: unknown): string {
  return (error as NodeJS.ErrnoException).code ?? "unknown";
}

export class FileReloader<Loaded extends LoadedFiles & { reload(): Loaded }> {
  readonly #loaded: Loaded;
  readonly #apply: (fresh: Loaded) => void;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #description: string;
  #fingerprint: string;
  #timer: Timer | undefined = undefined;
  #pollingSinceMs = Number.POSITIVE_INFINITY;
  #closed = false;

  /**
   * After each change, `apply` receives the result of `loaded.reload`, which throws if the files are
   * unusable. `description` names the files in log messages.
   */
  constructor(
    loaded: Loaded,
    apply: (fresh: Loaded) => void,
    clock: Clock,
    log: Logger,
    description = "certificates",
  ) {
    this.#description = description;
    this.#fingerprint = loaded.fingerprint;
    this.#loaded = loaded;
    this.#apply = apply;
    this.#clock = clock;
    this.#log = log;
    if (this.#loaded.files.length > 0) this.#schedule();
  }

  /** Reloads the files if they have changed. It takes only microseconds if they have not. */
  check(): void {
    if (this.#closed || this.#loaded.files.length === 0) return;
    if (this.#clock.now() - this.#pollingSinceMs >= overdueMs) return;
    const watchdog = this.#log.outputs?.watchdog;
    const name = `a check of the ${this.#description}`;
    if (watchdog) watchdog.run(name, this.#loaded.files.join(", "), () => this.#reloadIfChanged());
    else this.#reloadIfChanged();
  }

  #reloadIfChanged(): void {
    const fingerprint = fingerprintOf(this.#loaded.files);
    if (fingerprint === this.#fingerprint) return;
    this.#fingerprint = fingerprint;
    try {
      const fresh = this.#loaded.reload();
      this.#fingerprint = fresh.fingerprint;
      this.#apply(fresh);
      this.#log.info(`reloaded the ${this.#description}`, { files: this.#loaded.files });
    } catch (error) {
      const message = `kept the old ${this.#description}: cannot load the changed files`;
      this.#log.warn(message, { error });
    }
  }

  close(): void {
    this.#closed = true;
    this.#timer?.cancel();
  }

  #schedule(): void {
    this.#timer = this.#clock.setTimer(checkIntervalMs, () => void this.#poll(), { unref: true });
  }

  async #poll(): Promise<void> {
    this.#pollingSinceMs = this.#clock.now();
    // One call at a time, so that a hung disk holds only one thread of the pool.
    const states: string[] = [];
    for (const file of this.#loaded.files)
      states.push(await stat(file, { bigint: true }).then(describeStats, describeError));
    const hasChanged = states.join(" ") !== this.#fingerprint;
    // This brings the files into the page cache for `reload`, which also reports any error.
    if (hasChanged) for (const file of this.#loaded.files) await readFile(file).catch(() => {});
    this.#pollingSinceMs = Number.POSITIVE_INFINITY;
    if (hasChanged) this.check();
    if (!this.#closed) this.#schedule();
  }
}
