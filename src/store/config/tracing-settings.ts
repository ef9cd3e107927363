// Resolves the --distributed-tracing-* flags.

import { ConfigError } from "./config-error.ts";
import type { FlagSettings } from "./flags/flag-table.ts";

export type TracingSettings = Omit<FlagSettings["tracing"], "isEnabled">;

const maxPerMillion = 1_000_000;

/**
 * Returns undefined if tracing is disabled. Throws a ConfigError if the sampling rate is too high.
 */
export function resolveTracing({
  isEnabled,
  ...settings
}: FlagSettings["tracing"]): TracingSettings | undefined {
  if (!isEnabled) return undefined;
  if (settings.perMillion > maxPerMillion) {
    throw new ConfigError(`tracing sampling rate must be less than ${maxPerMillion}`);
  }
  return settings;
}
