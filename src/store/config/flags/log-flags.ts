// The flags for logging and tracing.

import { boolean, choice, list, number, text } from "./flag.ts";

/** Size at which a log file is rotated when "maxsize" is 0 or absent. */
export const defaultLogSizeMiB = 100;

export const logFlags = {
  level: choice(
    "log-level",
    ["info", "debug", "warn", "error", "dpanic", "panic", "fatal"],
    "Minimum severity to log: debug, info, warn, error, dpanic, panic or fatal.",
  ),
  format: choice("log-format", ["json", "console"], "Format of log lines: json or console."),
  outputs: list(
    "log-outputs",
    "default",
    "Destinations of the log: default, stderr, stdout, systemd/journal, or files to append to.",
  ),
  rotates: boolean(
    "enable-log-rotation",
    false,
    "Rotate the log file. --log-outputs must name exactly one file.",
  ),
  rotationJson: text(
    "log-rotation-config-json",
    `{"maxsize": ${defaultLogSizeMiB}, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}`,
    "Log rotation settings as JSON: the file size in MiB (maxsize), the days (maxage) and number (maxbackups) of old files to keep, where 0 keeps all, whether their names use local time, and whether they are compressed.",
  ),
  keyLevels: number(
    "log-key-levels",
    2,
    "Number of a key's levels that the line of a slow request shows. The text after the key's last separator is never shown.",
  ),
  logger: choice("logger", ["zap"], "Logger whose output format to use. Only zap is supported."),
};

/** Without a limit, a client could fill the disk with refused calls. */
export const defaultAuditBackups = 10;

export const auditFlags = {
  output: text(
    "audit-log",
    "",
    `Record each change, administrative call, login and refused call as a JSON line in this file, or on stdout or stderr. A file is rotated at ${defaultLogSizeMiB} MiB with ${defaultAuditBackups} backups, unless --log-rotation-config-json is set.`,
  ),
  readPrefixes: list(
    "audit-read-prefixes",
    "",
    "Key prefixes whose reads and watches the audit log records too.",
  ),
};

export const tracingFlags = {
  isEnabled: boolean(
    "enable-distributed-tracing",
    false,
    "Send OpenTelemetry traces of calls to a collector.",
  ),
  address: text(
    "distributed-tracing-address",
    "localhost:4317",
    "Address (host:port) of a collector that accepts OTLP over gRPC without TLS.",
  ),
  serviceName: text(
    "distributed-tracing-service-name",
    "etcd",
    "Service name to report in traces.",
  ),
  instanceId: text(
    "distributed-tracing-instance-id",
    "",
    "Service instance ID to report in traces.",
  ),
  perMillion: number(
    "distributed-tracing-sampling-rate",
    0,
    "Number of calls per million to trace, in addition to calls that the client already traces.",
  ),
};
