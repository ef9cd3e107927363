// Resolves the logging flags: level, format, outputs, rotation and the audit log.

import { resolve } from "node:path";
import { isRecord } from "../../base/encoding/try-parse-json.ts";
import type { LogRotation } from "../../io/log/rotating-file.ts";
import { ConfigError } from "./config-error.ts";
import type { FlagSettings } from "./flags/flag-table.ts";
import { defaultAuditBackups, defaultLogSizeMiB } from "./flags/log-flags.ts";

export interface LogSettings
  extends Omit<FlagSettings["log"], "rotates" | "rotationJson" | "logger" | "keyLevels"> {
  /** Rotation settings for the single file among the outputs. */
  readonly rotation?: LogRotation | undefined;
  /**
   * True when running as etcd or when a log flag is set. If false, the server prints human-readable
   * output instead of a full log.
   */
  readonly isStructured: boolean;
}

export interface AuditSettings {
  /** "stdout", "stderr" or an absolute path. */
  readonly output: string;
  readonly rotation: LogRotation;
  readonly readPrefixes: readonly string[];
}

const mebibyte = 1024 * 1024;
const streamOutputs: readonly string[] = ["default", "stderr", "stdout", "systemd/journal"];

/** Throws a ConfigError if the outputs conflict or the rotation settings are invalid. */
export function resolveLogSettings(
  { rotates, rotationJson, logger: _, keyLevels: __, ...settings }: FlagSettings["log"],
  isStructured: boolean,
  hasAuditLog = false,
): LogSettings {
  const outputs = settings.outputs.length === 0 ? ["default"] : settings.outputs;
  for (const alone of ["default", "systemd/journal"]) {
    if (outputs.length > 1 && outputs.includes(alone)) {
      throw new ConfigError(`multi logoutput for "${alone}" is not supported yet`, {
        hint: `Remove ${alone} from --log-outputs, or use stderr instead.`,
      });
    }
  }
  const rotatesOnlyAudit = hasAuditLog && outputs.every((one) => streamOutputs.includes(one));
  if (rotates && !rotatesOnlyAudit) requireOneFile(outputs);
  const rotation = rotates ? parseRotation(rotationJson) : undefined;
  return {
    ...settings,
    // /dev/null among the outputs disables logging entirely.
    outputs: outputs.includes("/dev/null") ? ["/dev/null"] : outputs,
    rotation,
    isStructured,
  };
}

/** Returns undefined if the audit log is off. `rotationJson` is the text of the flag, if it is set. */
export function resolveAuditSettings(
  { output, readPrefixes }: FlagSettings["audit"],
  logOutputs: readonly string[],
  rotationJson = `{"maxbackups": ${defaultAuditBackups}}`,
): AuditSettings | undefined {
  const hint = "Name a file of its own, as in --audit-log /var/log/portal/audit.log.";
  if (output === "" && readPrefixes.length === 0) return undefined;
  if (output === "") throw new ConfigError("--audit-read-prefixes requires --audit-log", { hint });
  if (/^(true|false|-.+)$/i.test(output))
    throw new ConfigError(`--audit-log takes a destination, not ${output}`, { hint });
  const settings = { rotation: parseRotation(rotationJson), readPrefixes };
  if (["stdout", "/dev/stdout", "-"].includes(output)) return { ...settings, output: "stdout" };
  if ([...streamOutputs, "/dev/stderr"].includes(output)) return { ...settings, output: "stderr" };
  // Each of two writers would rotate the file away from the other.
  if (logOutputs.some((other) => resolve(other) === resolve(output)))
    throw new ConfigError(`--audit-log and --log-outputs both name ${output}`, { hint });
  return { ...settings, output: resolve(output) };
}

function requireOneFile(outputs: readonly string[]): void {
  const files = outputs.filter((output) => !streamOutputs.includes(output));
  if (files.length !== 1) {
    throw new ConfigError(
      "--log-outputs requires a single file path when --log-rotate-config-json is defined",
      { hint: "List exactly one file in --log-outputs. It may be combined with stderr or stdout." },
    );
  }
}

function parseRotation(text: string): LogRotation {
  let parsed: unknown;
  try {
    parsed = JSON.parse(text);
  } catch (error) {
    throw new ConfigError(`improperly formatted log rotation config: ${(error as Error).message}`);
  }
  if (!isRecord(parsed)) {
    throw new ConfigError("invalid log rotation config: it must be a JSON object");
  }
  // Go's JSON decoder matches keys case-insensitively.
  const settings = new Map(
    Object.entries(parsed).map(([key, value]) => [key.toLowerCase(), value]),
  );
  const size = count(settings, "maxsize");
  return {
    maxBytes: (size || defaultLogSizeMiB) * mebibyte,
    maxAgeDays: count(settings, "maxage"),
    maxBackups: count(settings, "maxbackups"),
    isLocalTime: flag(settings, "localtime"),
    isCompressed: flag(settings, "compress"),
  };
}

function count(settings: ReadonlyMap<string, unknown>, key: string): number {
  const value = settings.get(key) ?? 0;
  if (typeof value === "number" && Number.isSafeInteger(value) && value >= 0) return value;
  throw new ConfigError(`invalid log rotation config: ${key} must be a whole number`);
}

function flag(settings: ReadonlyMap<string, unknown>, key: string): boolean {
  const value = settings.get(key) ?? false;
  if (typeof value === "boolean") return value;
  throw new ConfigError(`invalid log rotation config: ${key} must be true or false`);
}
