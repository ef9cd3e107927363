// Asks a member for its repair report and its release, which also works while it refuses clients.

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

/**
 * A member without a report, such as etcd, names its release only in its metrics. Both requests share
 * one dial timeout. The release is undefined if the member serves no HTTP at `endpoint` in that time.
 */
export async function fetchReportAndRelease(
  run: CommandRun,
  endpoint: string,
  readsMetrics: boolean,
): Promise<{ readonly repair?: RepairReport; readonly release?: string | undefined }> {
  const get = await fetcherOf(run, endpoint);
  const repair = await readRepairReport(get(repairReportPath));
  if (repair) return { repair, release: releaseInReport(repair) };
  return readsMetrics ? { release: releaseInMetrics(await get("/metrics").catch(() => "")) } : {};
}

async function fetcherOf({ globals }: CommandRun, endpoint: string) {
  if (globals.endpointsError) throw globals.endpointsError;
  const { fetchMetrics } = await import("../../../store/proxy/fetch-metrics.ts");
  const { loadTls } = await import("../../context/tls-files.ts");
  const tls = await loadTls(globals, [endpoint]);
  const deadlineMs = performance.now() + globals.dialTimeoutMs;
  // A timeout of 0 means no limit.
  const leftMs = () =>
    globals.dialTimeoutMs && Math.max(1, Math.ceil(deadlineMs - performance.now()));
  return (path: string) => fetchMetrics(endpoint, tls, leftMs(), path);
}
