// Logs for programs that have made none of ours: into the logger that they have, or as process warnings. A line is one
// text, since loggers do not agree on where fields go.

import { inspect } from "node:util";
import type { LogFields, Logger } from "./logger.ts";
import { RateLimitedLogger } from "./rate-limited-logger.ts";

/** What `console` and the usual loggers have in common. */
export interface PlainLogger {
  info?(line: string): void;
  /** For loggers that have no `info`, such as that of NestJS. */
  log?(...line: never[]): unknown;
  warn(line: string): void;
  error(line: string): void;
}

/** A log that writes to `console`, or to a logger of the program. Debug lines are left out. */
export function logTo(target: PlainLogger): Logger {
  return textLog((level, message, fields) => {
    const write = target[level] ?? target.log;
    if (write) Reflect.apply(write, target, [lineOf(message, fields)]);
  }, {});
}

/** Programs without types give `console` as it is. */
export function asLogger(logger: Logger): Logger {
  return typeof logger.named === "function" ? logger : logTo(logger);
}

const repeatIntervalMs = 60_000;
/** With more, some are told again early. */
const maxKinds = 1_000;

/** For what must not pass without a word where there is no log: lines from `minLevel` on, each kind once a minute at most. */
export function warningLog(clock: { now(): number }, minLevel: "warn" | "error" = "error"): Logger {
  const byKind = new Map<string, RateLimitedLogger>();
  return textLog((level, message, fields) => {
    if (level !== "error" && level !== minLevel) return;
    const kind = `${message} ${fields.topic} ${fields.group}`;
    let limited = byKind.get(kind);
    if (limited === undefined) {
      if (byKind.size >= maxKinds) byKind.clear();
      limited = new RateLimitedLogger({ periodMs: repeatIntervalMs }, clock);
      byKind.set(kind, limited);
    }
    limited.log(() => process.emitWarning(lineOf(message, fields)));
  }, {});
}

type Level = "info" | "warn" | "error";

function textLog(
  write: (level: Level, message: string, fields: LogFields) => void,
  own: LogFields,
  caller = "portal",
): Logger {
  const at = (level: Level) => (message: string, fields?: LogFields) =>
    write(level, `${caller}: ${message}`, { ...own, ...fields });
  return {
    debug() {},
    info: at("info"),
    warn: at("warn"),
    error: at("error"),
    fatal: at("error"),
    isEnabled: (level) => level !== "debug",
    named: (name, fields) => textLog(write, { ...own, ...fields }, name),
  };
}

function lineOf(message: string, fields: LogFields): string {
  let line = message;
  for (const [name, value] of Object.entries(fields)) {
    if (value === undefined) continue;
    const shown = value instanceof Error ? value.message : value;
    line += ` ${name}=${inspect(shown, { breakLength: Number.POSITIVE_INFINITY })}`;
  }
  return line;
}
