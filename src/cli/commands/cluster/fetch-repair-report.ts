// Asks a member for its repair report and its release, which also works while it refuses clients.

import type { MemberReport } from "../../../operations/check/cluster-report.ts";
import { releaseInMetrics, releaseInReport } from "../../../wire/member-release.ts";
import {
  type RepairReport,
  readRepairReport,
  repairReportPath,
} from "../../../wire/repair-report.ts";
import type { CommandRun } from "../../context/command-run.ts";

/** Resolves to undefined if the endpoint is unreachable or has no such report. */
export async function fetchRepairReport(
  run: CommandRun,
  endpoint: string,
): Promise<RepairReport | undefined> {
  const get = await fetcherOf(run, endpoint);
  return readRepairReport(get(repairReportPath));
}

/** Resolves to undefined if the member does not respond, or serves no HTTP at its client URL. */
export async function fetchRelease(
  run: CommandRun,
  { repair, role, endpoint }: MemberReport,
): Promise<string | undefined> {
  if (repair) return releaseInReport(repair);
  if (role === "unreachable" || role === "unstarted") return undefined;
  const get = await fetcherOf(run, endpoint);
  return releaseInMetrics(await get("/metrics").catch(() => ""));
}

async function fetcherOf({ globals }: CommandRun, endpoint: string) {
  if (globals.endpointsError) throw globals.endpointsError;
  const { fetchMetrics } = await import("../../../store/proxy/fetch-metrics.ts");
  const { loadTls } = await import("../../context/tls-files.ts");
  const tls = await loadTls(globals, [endpoint]);
  return (path: string) => fetchMetrics(endpoint, tls, globals.dialTimeoutMs, path);
}
