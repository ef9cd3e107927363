// Logger adapters for programs that do not create a Portal logger. They write to the program's own
// logger or emit process warnings. Each line is a single string, because loggers disagree on how
// fields are passed.

import { inspect } from "node:util";
import type { LogFields, Logger } from "./logger.ts";
import { RateLimitedLogger } from "./rate-limited-logger.ts";

/** The methods that `console` and the common logging libraries share. */
export interface PlainLogger {
  /** Receives the lines about normal operation. */
  info?(line: string): void;
  /** Used instead of `info` by loggers that lack it, such as the one in NestJS. */
  log?(...line: never[]): unknown;
  /** Receives each warning as one string that includes its fields. */
  warn(line: string): void;
  /** Receives each error as one string that includes its fields. */
  error(line: string): void;
}

/**
 * Returns a Logger that writes to `console` or to the program's own logger. Debug lines are
 * dropped.
 */
export function logTo(target: PlainLogger): Logger {
  return textLog((level, message, fields) => {
    const write = target[level] ?? target.log;
    if (write) Reflect.apply(write, target, [lineOf(message, fields)]);
  }, {});
}

/**
 * Wraps `logger` with `logTo` unless it is already a Logger. JavaScript programs often pass
 * `console` directly.
 */
export function asLogger(logger: Logger): Logger {
  return typeof logger.named === "function" ? logger : logTo(logger);
}

const repeatIntervalMs = 60_000;
/**
 * Maximum number of kinds of line to track. Beyond it, the history is cleared, so some lines are
 * repeated early.
 */
const maxKinds = 1_000;

/**
 * Returns a fallback Logger for problems that must be reported even if no logger is configured. It
 * emits lines of `minLevel` and above as process warnings, each kind at most once a minute.
 */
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
