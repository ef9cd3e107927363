// Logs the few events that cannot be reported through a call. As in grpc-js, the logger and
// verbosity are process-wide.

import { readEnvironment } from "../../io/platform/environment.ts";
import { LogVerbosity } from "./constants.ts";

const named = readEnvironment().GRPC_NODE_VERBOSITY ?? readEnvironment().GRPC_VERBOSITY ?? "";

const setting: { logger: Partial<Console>; verbosity: LogVerbosity } = {
  logger: console,
  verbosity: LogVerbosity[named.toUpperCase() as keyof typeof LogVerbosity] ?? LogVerbosity.ERROR,
};

/** Sets the process-wide logger. */
export function setLogger(logger: Partial<Console>): void {
  setting.logger = logger;
}

/** Sets the process-wide minimum log level. */
export function setLogVerbosity(verbosity: LogVerbosity): void {
  setting.verbosity = verbosity;
}

/** Writes to the logger of `setLogger`, unless `severity` is below the current verbosity. */
export function log(severity: LogVerbosity, ...parts: unknown[]): void {
  const { logger, verbosity } = setting;
  if (severity < verbosity) return;
  ([logger.debug, logger.info][severity] ?? logger.error)?.apply(logger, parts);
}

/** Logs a library's trace message if GRPC_TRACE names its tracer. The layer itself traces nothing. */
export function trace(severity: LogVerbosity, tracer: string, text: string): void {
  const { GRPC_NODE_TRACE, GRPC_TRACE } = readEnvironment();
  const tracers = (GRPC_NODE_TRACE ?? GRPC_TRACE ?? "").split(",");
  if (tracers.includes(`-${tracer}`) || !(tracers.includes(tracer) || tracers.includes("all")))
    return;
  log(severity, `${new Date().toISOString()} | ${tracer} | ${text}`);
}
