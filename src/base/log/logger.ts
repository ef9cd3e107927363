// Structured logging in the format of etcd's logger (zap): level, ts, caller, msg, and then the
// fields. This file only formats lines. The caller supplies the output and the clock.

import { escapeControls } from "../text/escape-controls.ts";

export const logLevels = ["debug", "info", "warn", "error", "dpanic", "panic", "fatal"] as const;

/**
 * The severity of a log line. From lowest to highest, the levels are "debug", "info", "warn",
 * "error", "dpanic", "panic" and "fatal".
 */
export type LogLevel = (typeof logLevels)[number];

/**
 * The minimum level that is logged. All loggers derived from one root share it, and it can be
 * changed at run time.
 */
export class LogThreshold {
  #level: LogLevel;
  #minRank: number;

  constructor(level: LogLevel) {
    this.#level = level;
    this.#minRank = logLevels.indexOf(level);
  }

  /** The lowest level that is currently logged. */
  get level(): LogLevel {
    return this.#level;
  }

  /** Changes the level of all loggers that share this threshold. */
  set level(level: LogLevel) {
    this.#level = level;
    this.#minRank = logLevels.indexOf(level);
  }

  /** Returns true if lines of this level are logged. */
  lets(level: LogLevel): boolean {
    return logLevels.indexOf(level) >= this.#minRank;
  }
}

export function isLogLevel(text: string): text is LogLevel {
  return (logLevels as readonly string[]).includes(text);
}

/** Named values that are written after a log line's message. */
export type LogFields = Readonly<Record<string, unknown>>;

/** @internal */
export interface LogOutputState {
  /** "stderr", "stdout" or the path of a file. */
  readonly name: string;
  /** How long the write in flight has taken so far if the output is stalled, and otherwise 0. */
  readonly stalledMs: number;
  /** The number of lines lost to a full queue or a failed write since the process started. */
  readonly droppedLines: number;
}

/** @internal */
export interface BlockingCalls {
  /** Runs a synchronous file operation. `name` is a noun phrase, such as "a read". */
  run<Result>(name: string, path: string, call: () => Result): Result;
}

/** @internal */
export interface LogOutputStatus {
  states(): LogOutputState[];
  /** Logs an operation of the main thread while it hangs. */
  readonly watchdog: BlockingCalls | undefined;
}

/** A structured logger. Create one with `createLogger`, or adapt another logger with `logTo`. */
export interface Logger {
  /** Logs details that matter only for diagnosis. */
  debug(message: string, fields?: LogFields): void;
  /** Logs an event of normal operation. */
  info(message: string, fields?: LogFields): void;
  /** Logs a problem that the program can work around. */
  warn(message: string, fields?: LogFields): void;
  /** Logs a failure that needs attention. */
  error(message: string, fields?: LogFields): void;
  /** Logs at the highest level. It does not exit the process. */
  fatal(message: string, fields?: LogFields): void;
  /**
   * Returns true if lines of this level are written. Check it before computing expensive fields.
   */
  isEnabled(level: LogLevel): boolean;
  /**
   * The level shared by all related loggers, if the implementation has one. Set it to change the
   * level at run time.
   */
  readonly threshold?: LogThreshold;
  /** @internal The outputs behind this logger, if Portal opened them. */
  readonly outputs?: LogOutputStatus | undefined;
  /**
   * Returns a logger that writes to the same output under another caller name, such as
   * "node/replica". `fields` are added to every line.
   */
  named(caller: string, fields?: LogFields): Logger;
}

/** The level, format and output of `createLogger`. */
export interface LogOptions {
  /** The initial level. Use `Logger.threshold` to change it later. */
  readonly level: LogLevel;
  /**
   * The line format. "short" is meant for a person at a terminal, and prints little more than the
   * time of day and the message.
   */
  readonly format: "json" | "console" | "short";
  /** Writes one line, which includes its trailing newline. */
  readonly write: (line: string) => void;
  /** Returns the milliseconds since 1970, with a fraction. */
  readonly now: () => number;
  /** @internal */
  readonly outputs?: LogOutputStatus;
}

/** Creates a structured logger whose lines have etcd's format. */
export function createLogger(options: LogOptions, caller = "portal"): Logger {
  return new LineLogger(options, new LogThreshold(options.level), caller, {});
}

class LineLogger implements Logger {
  readonly #options: LogOptions;
  readonly #caller: string;
  readonly #fields: LogFields;
  readonly threshold: LogThreshold;

  constructor(options: LogOptions, threshold: LogThreshold, caller: string, fields: LogFields) {
    this.#options = options;
    this.threshold = threshold;
    this.#caller = caller;
    this.#fields = fields;
  }

  get outputs(): LogOutputStatus | undefined {
    return this.#options.outputs;
  }

  debug(message: string, fields?: LogFields): void {
    this.#log("debug", message, fields);
  }

  info(message: string, fields?: LogFields): void {
    this.#log("info", message, fields);
  }

  warn(message: string, fields?: LogFields): void {
    this.#log("warn", message, fields);
  }

  error(message: string, fields?: LogFields): void {
    this.#log("error", message, fields);
  }

  fatal(message: string, fields?: LogFields): void {
    this.#log("fatal", message, fields);
  }

  isEnabled(level: LogLevel): boolean {
    return this.threshold.lets(level);
  }

  named(caller: string, fields: LogFields = {}): Logger {
    return new LineLogger(this.#options, this.threshold, caller, { ...this.#fields, ...fields });
  }

  #log(level: LogLevel, message: string, fields?: LogFields): void {
    if (!this.isEnabled(level)) return;
    if (this.#options.format === "short") {
      this.#options.write(toShort(this.#options.now(), level, message, fields?.error));
      return;
    }
    const ts = timestamp(this.#options.now());
    const all = { ...this.#fields, ...fields };
    const head = { level, ts, caller: this.#caller, msg: message };
    const line =
      this.#options.format === "json"
        ? toJson({ ...head, ...all, ...head })
        : toConsole([ts, level, this.#caller, message], all);
    this.#options.write(`${line}\n`);
  }
}

/** Formats a time as "2026-01-02T03:04:05.678901Z". */
function timestamp(nowMs: number): string {
  const micros = Math.floor((nowMs - Math.floor(nowMs)) * 1_000);
  const iso = new Date(Math.floor(nowMs)).toISOString();
  return `${iso.slice(0, -1)}${String(micros).padStart(3, "0")}Z`;
}

function toShort(nowMs: number, level: LogLevel, message: string, error: unknown): string {
  const time = new Date(nowMs).toTimeString().slice(0, 8);
  const prefix = level === "info" ? "" : `${level === "warn" ? "warning" : level}: `;
  const why = error === undefined ? "" : `: ${error instanceof Error ? error.message : error}`;
  // Further lines are indented, so that quoted text cannot pass for another entry.
  return `${escapeControls(`${time}  ${prefix}${message}${why}`).replaceAll("\n", "\n  ")}\n`;
}

function toJson(value: unknown): string {
  return JSON.stringify(value, jsonReplacer);
}

function toConsole(columns: readonly string[], fields: LogFields): string {
  const rest = Object.keys(fields).length > 0 ? [toJson(fields)] : [];
  return escapeControls([...columns, ...rest].join("\t")).replaceAll("\n", "\\n");
}

/** Converts bigints and errors, which JSON cannot represent, to strings. */
function jsonReplacer(_key: string, value: unknown): unknown {
  if (typeof value === "bigint") return value.toString();
  if (value instanceof Error) return value.message;
  return value;
}

/** A logger that discards everything, for tests and embedded members. */
export const silentLogger: Logger = createLogger({
  level: "fatal",
  format: "json",
  write: () => undefined,
  now: () => 0,
});
