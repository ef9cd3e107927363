// A member's limits against overload, as its settings and its limits file say.

import type { Logger } from "../../base/log/logger.ts";
import { systemClock } from "../../io/time/clock.ts";
import type { CallerSource } from "../api/auth/callers.ts";
import { LimitsGuard } from "../api/limits/limits-guard.ts";
import { CertificateWatch } from "../config/file-reloader.ts";
import type { LimitsFile } from "../config/limits-file.ts";
import type { MemberReplica } from "../member/replica.ts";

/** What a limits file asks for, also after it has changed; `close` looks at it no more. */
export function fileLimits(
  file: LimitsFile,
  replica: MemberReplica,
  callers: CallerSource,
  log: Logger,
): { readonly guard: LimitsGuard; close(): void } {
  const parts = { callers, store: () => replica.store, now: () => systemClock.now() };
  const guard = new LimitsGuard(file.rules, parts);
  const watch = new CertificateWatch(
    file,
    () => file.reload(),
    (fresh) => guard.setRules(fresh.rules),
    systemClock,
    log.named("api/limits"),
    "limits",
  );
  return { guard, close: () => watch.close() };
}
