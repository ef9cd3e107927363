// Enforces the rates and quotas in a member's limits file.

import type { Logger } from "../../base/log/logger.ts";
import { systemClock } from "../../io/time/clock.ts";
import type { CallerSource } from "../api/auth/callers.ts";
import { LimitsGuard } from "../api/limits/limits-guard.ts";
import { FileReloader } from "../config/file-reloader.ts";
import type { LimitsFile } from "../config/limits-file.ts";
import type { MemberReplica } from "../member/replica.ts";

/**
 * Returns a guard that enforces the file's rules and reloads them when the file changes. `close`
 * stops watching the file.
 */
export function fileLimits(
  file: LimitsFile,
  replica: MemberReplica,
  callers: CallerSource,
  log: Logger,
): { readonly guard: LimitsGuard; close(): void } {
  const dependencies = { callers, store: replica.store, now: () => systemClock.now() };
  const guard = new LimitsGuard(file.rules, dependencies);
  const reloader = new FileReloader(
    file,
    () => file.reload(),
    (fresh) => guard.setRules(fresh.rules),
    systemClock,
    log.named("api/limits"),
    "limits",
  );
  return { guard, close: () => reloader.close() };
}
