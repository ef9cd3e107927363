// Recognizes authentication and permission errors from the store. Unlike an unreachable store, a
// store that rejects this process still responds. The rejection ends when an operator fixes the
// user or its role, so callers keep retrying.

import { Status } from "../../../base/status.ts";
import { type ErrorReason, PortalError } from "../../../client/index.ts";
import type { Clock } from "../../../io/time/clock.ts";

const codes: ReadonlySet<number> = new Set([Status.PERMISSION_DENIED, Status.UNAUTHENTICATED]);
/** Authentication errors for which etcd uses other status codes. */
const reasons: ReadonlySet<ErrorReason> = new Set<ErrorReason>([
  "userEmpty",
  "userNotFound",
  "authFailed",
  "authOldRevision",
]);

export function isAuthError(error: unknown): error is PortalError {
  return error instanceof PortalError && (codes.has(error.code) || reasons.has(error.reason));
}

/** Returns the remedy for a rejected process. `process` is its command, such as "portal agent". */
export function remedyFor({ reason }: PortalError, process: string): string {
  const role = "a role that may read and write the prefix `scheduler`";
  if (reason === "userEmpty") {
    return `restart \`${process}\` with --user NAME, or \`npm start\` with PORTAL_USER=NAME:PASSWORD, because the store now requires authentication; the user needs ${role}`;
  }
  if (reason === "permissionDenied") return `grant its user ${role}`;
  return `check --user and the password that \`${process}\` was started with; its user needs ${role}`;
}

const reminderIntervalMs = 600_000;

/**
 * Decides when to log a condition that may last for hours: when it starts or changes, and then every
 * ten minutes. Unlike `RateLimitedLogger`, it never suppresses a message that differs from the last.
 */
export class Reminder {
  readonly #clock: Clock;
  #lastLogged: { readonly text: string; readonly atMs: number } | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  isDue(text: string): boolean {
    const now = this.#clock.now();
    if (this.#lastLogged?.text === text && now < this.#lastLogged.atMs + reminderIntervalMs)
      return false;
    this.#lastLogged = { text, atMs: now };
    return true;
  }

  /** Records that the condition has ended, so that its next occurrence is logged immediately. */
  forget(): void {
    this.#lastLogged = undefined;
  }
}
