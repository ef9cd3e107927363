// Opens the server's log on the destinations in --log-outputs: standard error, standard output or
// files.

import { fstatSync, openSync, writeSync } from "node:fs";
import { errorText } from "../../base/error-text.ts";
import { createLogger, type Logger } from "../../base/log/logger.ts";
import { requireFile } from "../../io/disk/disk.ts";
import { preciseWallClock } from "../../io/time/clock.ts";
import { ConfigError } from "../../store/config/config-error.ts";
import type { LogSettings } from "../../store/config/log-settings.ts";
import { RotatingFile } from "./rotating-file.ts";

export interface LogStreams {
  readonly stdout: { write(text: string): unknown };
  readonly stderr: { write(text: string): unknown };
}

type LineWriter = (line: string) => void;

/**
 * Opens the server's log. Without log flags, `portal server` logs only warnings and errors, because
 * its banner covers the rest. With a log flag, or when run as etcd, it uses the configured level
 * and format.
 */
export function openServerLog(settings: LogSettings, streams: LogStreams): Logger {
  const writers = settings.outputs.map((output) => writerTo(output, settings, streams));
  const write = (line: string) => {
    for (const writer of writers) writer(line);
  };
  const now = preciseWallClock();
  if (!settings.isStructured) {
    return createLogger({ level: "warn", format: "console", write, now }, "portal");
  }
  return createLogger({ level: settings.level, format: settings.format, write, now }, "portal");
}

/**
 * Returns a writer for one output. "systemd/journal" uses standard error, which systemd forwards to
 * the journal.
 */
function writerTo(
  output: string,
  { rotation }: LogSettings,
  { stdout, stderr }: LogStreams,
): LineWriter {
  if (output === "stdout") return (line) => stdout.write(line);
  if (["stderr", "default", "systemd/journal"].includes(output))
    return (line) => stderr.write(line);
  try {
    return catchWriteErrors(fileWriter(output, rotation), output, stderr);
  } catch (error) {
    const reason = errorText(error);
    throw new ConfigError(`cannot open ${output} for --log-outputs: ${reason}`);
  }
}

function fileWriter(path: string, rotation: LogSettings["rotation"]): LineWriter {
  if (rotation !== undefined) {
    const rotating = new RotatingFile(path, rotation);
    return (line) => rotating.write(line);
  }
  const file = openSync(path, "a", 0o600);
  requireFile(fstatSync(file));
  return (line) => {
    writeSync(file, line);
  };
}

/**
 * Wraps a writer so that a full disk does not stop the member. The first of a series of failures is
 * reported on standard error.
 */
function catchWriteErrors(
  writer: LineWriter,
  path: string,
  stderr: LogStreams["stderr"],
): LineWriter {
  let hasFailed = false;
  return (line) => {
    try {
      writer(line);
      hasFailed = false;
    } catch (error) {
      if (!hasFailed) stderr.write(`cannot write to the log file ${path}: ${String(error)}\n`);
      hasFailed = true;
    }
  };
}
