// The checks and restart settings that a process gets if portal.yaml names none. They are chosen
// here because a stored specification does not show whether a value was written or is a default.

import { isRecord } from "../../../base/encoding/try-parse-json.ts";
import type { Fields } from "../import/draft.ts";

/** Returns the `restart` of a process that has none. */
export function defaultRestart({ schedule, site }: Fields): Fields | undefined {
  // A failed run may already have sent its mail, so it is not repeated, as with cron.
  if (schedule) return { policy: "never" };
  // A site that exits while its database is down must return soon after the database does. The
  // attempts last for over five minutes, after which another machine may take over.
  return site ? { maxDelayMs: 5_000, attempts: 60 } : undefined;
}

/**
 * Gives a web process without an address the port of a site, and a similar check. A startup check
 * ends with its first success. Its timeout is the longest possible, because the deploy has a deadline.
 */
export function withWebDefaults(own: Fields): Fields {
  const { check, checks = {} } = own;
  const web = { ports: ["http"], ...own };
  if (check !== undefined || !isRecord(checks) || checks.ready || checks.start) return web;
  const start = { probe: { http: "/" } };
  return { ...web, checks: { start, startTimeoutMs: 86_400_000, ...checks } };
}
