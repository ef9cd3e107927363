// The files that an agent keeps for one site, in `requests/WORKER/` of its data directory.
//
//     all/           the log of all requests
//     failed/        a second log of the failed ones, so that other requests cannot displace them
//     traffic.json   the traffic history, and the create revision of the worker's record
//
// Both logs have the layout of an instance's log (see log-files.ts). They need no time index,
// because each line begins with its time.

import { join } from "node:path";
import type { RequestLogKind } from "../../shared/model/agent-requests.ts";

export const requestsFolderName = "requests";
export const trafficFileName = "traffic.json";

export interface StampedLine {
  readonly at: number;
  readonly text: string;
}

const stampLength = "2026-01-31T08:00:00.000Z".length;

export function logFolderOf(siteFolder: string, kind: RequestLogKind): string {
  return join(siteFolder, kind);
}

export function stampLine(at: number, text: string): string {
  return `${new Date(at).toISOString()} ${text}`;
}

/** Returns undefined for the remains of a write that a crash has interrupted. */
export function parseStampedLine(line: string): StampedLine | undefined {
  const at = line[stampLength] === " " ? Date.parse(line.slice(0, stampLength)) : Number.NaN;
  return at >= 0 && !line.includes("\0") ? { at, text: line.slice(stampLength + 1) } : undefined;
}
