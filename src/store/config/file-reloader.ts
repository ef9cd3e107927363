// Loads TLS files again when they change: looked at before each handshake, as etcd does, and every second for
// connections that this member opens. Files that can not be used leave everything as it was, and that is said once.

import { statSync } from "node:fs";
import type { Logger } from "../../base/log/logger.ts";
import type { Clock, Timer } from "../../io/time/clock.ts";

const checkIntervalMs = 1000;

/** What was made of some files at one moment. */
export interface LoadedFiles {
  readonly files: readonly string[];
  /** Of the files, taken before they were read: what changes while they are read is found the next time. */
  readonly fingerprint: string;
}

/** A text that changes when one of the files does, is replaced, or comes and goes. */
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

export class CertificateWatch<Tls extends LoadedFiles> {
  readonly #files: readonly string[];
  readonly #load: () => Tls;
  readonly #apply: (fresh: Tls) => void;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #what: string;
  #fingerprint: string;
  #timer: Timer | undefined = undefined;
  #closed = false;

  /** `what` they are, for the log. `load` throws when the files can not be used; `apply` gets what it made of them after each change. */
  constructor(
    loaded: Tls,
    load: () => Tls,
    apply: (fresh: Tls) => void,
    clock: Clock,
    log: Logger,
    what = "certificates",
  ) {
    this.#what = what;
    this.#files = loaded.files;
    this.#fingerprint = loaded.fingerprint;
    this.#load = load;
    this.#apply = apply;
    this.#clock = clock;
    this.#log = log;
    if (this.#files.length > 0) this.#schedule();
  }

  /** Costs some microseconds when nothing has changed. */
  check(): void {
    if (this.#closed) return;
    const fingerprint = fingerprintOf(this.#files);
    if (fingerprint === this.#fingerprint) return;
    this.#fingerprint = fingerprint;
    try {
      const fresh = this.#load();
      this.#fingerprint = fresh.fingerprint;
      this.#apply(fresh);
      this.#log.info(`loaded the changed ${this.#what}`, { files: this.#files });
    } catch (error) {
      const message = `kept the old ${this.#what}: the changed files can not be used`;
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
