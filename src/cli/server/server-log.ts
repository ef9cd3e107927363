// Opens the server's log on the destinations in --log-outputs: standard error, standard output or
// files.

import { errorText } from "../../base/error-text.ts";
import { createLogger, type Logger, type LogOptions } from "../../base/log/logger.ts";
import { FileSink } from "../../io/log/file-sink.ts";
import { stallMs } from "../../io/log/log-output.ts";
import { LogOutputs } from "../../io/log/log-outputs.ts";
import { RotatingFile } from "../../io/log/rotating-file.ts";
import { Watchdog } from "../../io/log/watchdog.ts";
import { preciseWallClock, systemClock } from "../../io/time/clock.ts";
import { ConfigError } from "../../store/config/config-error.ts";
import type { LogSettings } from "../../store/config/log-settings.ts";

interface Writer {
  write(text: string): unknown;
}

export interface LogStreams {
  readonly stdout: Writer;
  readonly stderr: Writer;
  /** The queues behind the two streams, if they have any. Log files are added to them. */
  readonly logOutputs?: LogOutputs;
}

/**
 * Opens the server's log. Without log flags, `portal server` logs only warnings and errors, because
 * its banner covers the rest. With a log flag, or when run as etcd, it uses the configured level
 * and format.
 */
export async function openServerLog(settings: LogSettings, streams: LogStreams): Promise<Logger> {
  const outputs = streams.logOutputs ?? new LogOutputs(systemClock, streams.stderr);
  const { level, format } = settings.isStructured
    ? settings
    : ({ level: "warn", format: "console" } as const);
  const now = preciseWallClock();
  const loggerFor = (writers: readonly Writer[]) => {
    const write = (line: string) => {
      for (const writer of writers) writer.write(line);
    };
    return createLogger({ level, format, write, now, outputs });
  };
  const writers = await Promise.all(
    settings.outputs.map(
      (output) => streamOf(output, streams) ?? openFile(output, settings, outputs),
    ),
  );
  // A stalled file cannot report itself, so standard error does that if it is the only output.
  const hasStream = settings.outputs.some((output) => streamOf(output, streams));
  outputs.log = loggerFor(hasStream ? writers : [...writers, streams.stderr]).named("io/log");
  const targets = settings.outputs.map((one) => streamOf(one, { stdout: 1, stderr: 2 }) ?? one);
  if (!hasStream) targets.push(2);
  outputs.watchdog = new Watchdog(
    { templates: watchdogLines(level, format), targets },
    { clock: systemClock },
  );
  return loggerFor(writers);
}

/** The watchdog's thread has no logger, so its lines are formatted in advance. */
function watchdogLines(level: LogOptions["level"], format: LogOptions["format"]) {
  let line = "";
  const write = (text: string) => {
    line = text;
  };
  const log = createLogger({ level, format, write, now: () => 0 }, "node/disk");
  const error = "the disk is hung: {name} has been blocking the member for {seconds}s";
  const hint = "check the device or volume; the member answers nothing until the disk responds";
  log.error(error, { path: "{path}", hint });
  const blocked = line;
  log.fatal("exiting without a clean shutdown", { error, path: "{path}" });
  return { blocked, exiting: line };
}

/** "systemd/journal" uses standard error, which systemd forwards to the journal. */
function streamOf<Stream>(
  output: string,
  { stdout, stderr }: Record<"stdout" | "stderr", Stream>,
): Stream | undefined {
  if (output === "stdout") return stdout;
  return ["stderr", "default", "systemd/journal"].includes(output) ? stderr : undefined;
}

/** If the open hangs, the member starts anyway, and the lines wait in the output's queue. */
async function openFile(
  path: string,
  { rotation }: LogSettings,
  outputs: LogOutputs,
): Promise<Writer> {
  const sink = rotation ? new RotatingFile(path, rotation) : new FileSink();
  const opening = sink instanceof RotatingFile ? sink.start() : sink.open(path).then(() => {});
  const isOpen = await new Promise<boolean>((resolve, reject) => {
    const timer = systemClock.setTimer(stallMs, () => resolve(false));
    const fail = (error: unknown) =>
      reject(new ConfigError(`cannot open ${path} for --log-outputs: ${errorText(error)}`));
    void opening.then(() => resolve(true), fail).finally(() => timer.cancel());
  });
  return outputs.add(path, sink, isOpen ? undefined : opening);
}
