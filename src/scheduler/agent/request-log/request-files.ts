// The files that an agent keeps for one site, in `requests/WORKER/` of its data directory.
//
//     all/           the log of all requests
//     failed/        a second log of the failed ones, so that other requests cannot displace them
//     traffic.json   the traffic history, and the create revision of the worker's record
//
// Both logs have the layout of an instance's log (see log-files.ts). They need no time index,
// because each line begins with its time. That is in Unix milliseconds, since formatting a date
// would cost more than the rest of the line.

import { join } from "node:path";
import type { RequestLogKind } from "../../shared/model/agent-requests.ts";

export const requestsFolderName = "requests";
export const trafficFileName = "traffic.json";

export interface StampedLine {
  readonly at: number;
  readonly text: string;
}

export function logFolderOf(siteFolder: string, kind: RequestLogKind): string {
  return join(siteFolder, kind);
}

export function stampLine(at: number, text: string): string {
  return `${Math.floor(at)} ${text}`;
}

/** Returns undefined for a line that a crash has damaged. */
export function parseStampedLine(line: string): StampedLine | undefined {
  const [, digits, text] = /^(\d{1,15}) ([ -~]+\n)$/.exec(line) ?? [];
  return text ? { at: Number(digits), text } : undefined;
}
