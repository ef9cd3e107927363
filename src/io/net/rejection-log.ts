// Tells of connections that were turned away, in etcd's words and fields. Somebody who knocks all the time does not
// fill the disk: from a number of lines per second on they are counted only, and the count goes with the next line.

import type { Logger } from "../../base/log/logger.ts";
import type { Clock } from "../time/clock.ts";
import type { RejectedConnection } from "./tls-accept.ts";

const maxLinesPerSecond = 20;

export class RejectionLog {
  readonly #log: Logger;
  readonly #message: string;
  readonly #clock: Clock;
  #second = 0;
  #lines = 0;
  #untold = 0;

  constructor(log: Logger, message: string, clock: Clock) {
    this.#log = log;
    this.#message = message;
    this.#clock = clock;
  }

  report(rejected: RejectedConnection): void {
    const level = rejected.isSilent ? "debug" : "warn";
    if (!this.#log.isEnabled(level)) return;
    const second = Math.floor(this.#clock.now() / 1000);
    if (second !== this.#second) this.#lines = 0;
    this.#second = second;
    if (++this.#lines > maxLinesPerSecond) {
      this.#untold++;
      return;
    }
    const untold = this.#untold;
    this.#untold = 0;
    this.#log[level](this.#message, {
      "remote-addr": rejected.remoteAddress,
      "server-name": rejected.serverName,
      ...namesOf(rejected.certificate?.subjectaltname),
      error: rejected.reason,
      ...(untold === 0 ? {} : { "further-connections": untold }),
    });
  }
}

function namesOf(names: string | undefined): Record<string, readonly string[]> {
  if (names === undefined) return {};
  const parts = names.split(", ");
  const after = (prefix: string) =>
    parts.filter((part) => part.startsWith(prefix)).map((part) => part.slice(prefix.length));
  return { "ip-addresses": after("IP Address:"), "dns-names": after("DNS:") };
}
