// A store that refuses answers: it has users, and this process is none of them, or may not do what it asks for. That is
// another matter than a store that is gone. It ends when somebody gives the process a user, so it is worth trying again.

import { Status } from "../../base/status.ts";
import { type ErrorReason, PortalError } from "../../client/index.ts";
import type { Clock } from "../../io/time/clock.ts";

const codes: ReadonlySet<number> = new Set([Status.PERMISSION_DENIED, Status.UNAUTHENTICATED]);
/** Those to which etcd gives other codes. */
const reasons: ReadonlySet<ErrorReason> = new Set<ErrorReason>([
  "userEmpty",
  "userNotFound",
  "authFailed",
  "authOldRevision",
]);

export function isRefusal(error: unknown): error is PortalError {
  return error instanceof PortalError && (codes.has(error.code) || reasons.has(error.reason));
}

/** What to give a process that is refused. `process`: "portal agent". */
export function adviceFor({ reason }: PortalError, process: string): string {
  const role = "a role that may read and write the prefix `scheduler`";
  if (reason === "userEmpty") {
    return `the store has users now: start \`${process}\` again with --user NAME, or \`npm start\` with PORTAL_USER=NAME:PASSWORD; the user needs ${role}`;
  }
  if (reason === "permissionDenied") return `its user needs ${role}`;
  return `check --user and the password that \`${process}\` was started with; its user needs ${role}`;
}

const againMs = 600_000;

/** For what may go on for hours: tells when it is time to say it, at first and then every ten minutes. */
export class Reminder {
  readonly #clock: Clock;
  #said: { readonly text: string; readonly atMs: number } | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  isDue(text: string): boolean {
    const now = this.#clock.now();
    if (this.#said?.text === text && now < this.#said.atMs + againMs) return false;
    this.#said = { text, atMs: now };
    return true;
  }

  /** It is over: the next time is a first one. */
  forget(): void {
    this.#said = undefined;
  }
}
