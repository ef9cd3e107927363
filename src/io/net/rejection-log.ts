// Logs rejected connections with etcd's message and fields. The rate is limited, so that a
// persistent client cannot fill the disk. The number of suppressed lines is reported with the next
// line.

import type { Logger } from "../../base/log/logger.ts";
import { RateLimitedLogger } from "../../base/log/rate-limited-logger.ts";
import type { Clock } from "../time/clock.ts";
import type { RejectedConnection } from "./tls-accept.ts";

const maxLinesPerSecond = 20;

export class RejectionLog {
  readonly #log: Logger;
  readonly #message: string;
  readonly #limited: RateLimitedLogger;

  constructor(log: Logger, message: string, clock: Clock) {
    this.#log = log;
    this.#message = message;
    this.#limited = new RateLimitedLogger({ maxLines: maxLinesPerSecond, periodMs: 1_000 }, clock);
  }

  report(rejected: RejectedConnection, usualLevel: "info" | "warn" = "warn"): void {
    const level = rejected.isSilent ? "debug" : usualLevel;
    if (!this.#log.isEnabled(level)) return;
    this.#limited.log((suppressed) =>
      this.#log[level](this.#message, {
        "remote-addr": rejected.remoteAddress,
        "server-name": rejected.serverName,
        ...namesOf(rejected.certificate?.subjectaltname),
        error: rejected.reason,
        ...(suppressed === 0 ? {} : { "further-connections": suppressed }),
      }),
    );
  }
}

function namesOf(names: string | undefined): Record<string, readonly string[]> {
  if (names === undefined) return {};
  const parts = names.split(", ");
  const after = (prefix: string) =>
    parts.filter((part) => part.startsWith(prefix)).map((part) => part.slice(prefix.length));
  return { "ip-addresses": after("IP Address:"), "dns-names": after("DNS:") };
}
