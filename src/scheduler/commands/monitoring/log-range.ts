// Determines which part of each log a query asks for.

import { parseDuration } from "../../../base/text/durations.ts";
import { ControlError } from "../../shared/model/control-error.ts";

const timePattern =
  /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?)(Z|[+ -]\d\d:\d\d)?)?$/i;

interface LogQuery {
  readonly lines?: number | undefined;
  readonly all?: boolean | undefined;
  readonly since?: string | undefined;
}

/** With `since`, the number of lines is limited only if the query says so. */
export function rangeOf({ lines, all, since }: LogQuery, now: number) {
  return {
    lines: lines ?? 100,
    all: all || (since !== undefined && lines === undefined),
    since: since === undefined ? undefined : parseSince(since, now),
  };
}

/**
 * Converts an age such as "10m" or "2d", or a time in ISO 8601, to milliseconds since the Unix
 * epoch. A time without a zone is local. Throws a ControlError for any other text.
 */
export function parseSince(text: string, now: number): number {
  const inHours = text.replace(/^(\d{1,6})d/, (_, days) => `${days * 24}h`);
  const ageMs = /^\d/.test(text) ? parseDuration(inHours) : undefined;
  const time = ageMs === undefined ? parseTime(text) : now - ageMs;
  if (!Number.isNaN(time)) return Math.max(0, Math.floor(time));
  throw new ControlError("invalid", `${JSON.stringify(text)} is neither an age nor a time`, {
    hint: "write an age such as 90s, 10m or 2d, or a time such as 2026-01-31T08:00:00Z",
  });
}

function parseTime(text: string): number {
  const [, day, time = "00:00", zone = ""] = timePattern.exec(text) ?? [];
  // Date.parse would turn February 30 into a day in March.
  if (!day || !new Date(day).toJSON()?.startsWith(day)) return Number.NaN;
  // An unescaped plus sign in a query string arrives as a space.
  return Date.parse(`${day}T${time}${zone.replace(" ", "+").toUpperCase()}`);
}
