// Reloads files, such as TLS certificates and the limits file, when they change. The files are
// checked every second. Listeners also check before each TLS handshake, as etcd does. If the new
// files are unusable, the old contents stay in effect and one warning is logged.

import { statSync } from "node:fs";
import type { Logger } from "../../base/log/logger.ts";
import type { Clock, Timer } from "../../io/time/clock.ts";

const checkIntervalMs = 1000;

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
    const stats = statSync(file, { bigint: true });
    return `${stats.ino}/${stats.size}/${stats.mtimeNs}/${stats.ctimeNs}`;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code ?? "unknown";
  }
}

export class FileReloader<Loaded extends LoadedFiles> {
  readonly #files: readonly string[];
  readonly #load: () => Loaded;
  readonly #apply: (fresh: Loaded) => void;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #description: string;
  #fingerprint: string;
  #timer: Timer | undefined = undefined;
  #closed = false;

  /**
   * After each change, `load` reads the files and `apply` receives the result. `load` throws if the
   * files are unusable. `description` names the files in log messages.
   */
  constructor(
    loaded: Loaded,
    load: () => Loaded,
    apply: (fresh: Loaded) => void,
    clock: Clock,
    log: Logger,
    description = "certificates",
  ) {
    this.#description = description;
    this.#files = loaded.files;
    this.#fingerprint = loaded.fingerprint;
    this.#load = load;
    this.#apply = apply;
    this.#clock = clock;
    this.#log = log;
    if (this.#files.length > 0) this.#schedule();
  }

  /** Reloads the files if they have changed. It takes only microseconds if they have not. */
  check(): void {
    if (this.#closed) return;
    const fingerprint = fingerprintOf(this.#files);
    if (fingerprint === this.#fingerprint) return;
    this.#fingerprint = fingerprint;
    try {
      const fresh = this.#load();
      this.#fingerprint = fresh.fingerprint;
      this.#apply(fresh);
      this.#log.info(`reloaded the ${this.#description}`, { files: this.#files });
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
    const check = (): void => {
      this.check();
      if (!this.#closed) this.#schedule();
    };
    this.#timer = this.#clock.setTimer(checkIntervalMs, check, { unref: true });
  }
}
