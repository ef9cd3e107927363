// Asks a member for its repair report, which also works while it refuses clients.

import {
  type RepairReport,
  readRepairReport,
  repairReportPath,
} from "../../../wire/repair-report.ts";
import type { CommandRun } from "../../context/command-run.ts";

/** Resolves to undefined if the endpoint is unreachable or has no such report. */
export async function fetchRepairReport(
  { globals }: CommandRun,
  endpoint: string,
): Promise<RepairReport | undefined> {
  if (globals.endpointsError) throw globals.endpointsError;
  const { fetchMetrics } = await import("../../../store/proxy/fetch-metrics.ts");
  const { loadTls } = await import("../../context/tls-files.ts");
  const tls = await loadTls(globals, [endpoint]);
  return readRepairReport(fetchMetrics(endpoint, tls, globals.dialTimeoutMs, repairReportPath));
}
