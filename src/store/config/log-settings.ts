// Resolves the logging flags: level, format, outputs and rotation.

import { isRecord } from "../../base/encoding/try-parse-json.ts";
import type { LogRotation } from "../../io/log/rotating-file.ts";
import { ConfigError } from "./config-error.ts";
import type { FlagSettings } from "./flags/flag-table.ts";
import { defaultLogSizeMiB } from "./flags/log-flags.ts";

export interface LogSettings
  extends Omit<FlagSettings["log"], "rotates" | "rotationJson" | "logger"> {
  /** Rotation settings for the single file among the outputs. */
  readonly rotation?: LogRotation | undefined;
  /**
   * True when running as etcd or when a log flag is set. If false, the server prints human-readable
   * output instead of a full log.
   */
  readonly isStructured: boolean;
}

const mebibyte = 1024 * 1024;
const streamOutputs: readonly string[] = ["default", "stderr", "stdout", "systemd/journal"];

/** Throws a ConfigError if the outputs conflict or the rotation settings are invalid. */
export function resolveLogSettings(
  { rotates, rotationJson, logger: _, ...settings }: FlagSettings["log"],
  isStructured: boolean,
): LogSettings {
  const outputs = settings.outputs.length === 0 ? ["default"] : settings.outputs;
  for (const alone of ["default", "systemd/journal"]) {
    if (outputs.length > 1 && outputs.includes(alone)) {
      throw new ConfigError(`multi logoutput for "${alone}" is not supported yet`, {
        hint: `Remove ${alone} from --log-outputs, or use stderr instead.`,
      });
    }
  }
  const rotation = rotates ? parseRotation(rotationJson, outputs) : undefined;
  return {
    ...settings,
    // /dev/null among the outputs disables logging entirely.
    outputs: outputs.includes("/dev/null") ? ["/dev/null"] : outputs,
    rotation,
    isStructured,
  };
}

function parseRotation(text: string, outputs: readonly string[]): LogRotation {
  const files = outputs.filter((output) => !streamOutputs.includes(output));
  if (files.length !== 1) {
    throw new ConfigError(
      "--log-outputs requires a single file path when --log-rotate-config-json is defined",
      { hint: "List exactly one file in --log-outputs. It may be combined with stderr or stdout." },
    );
  }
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
