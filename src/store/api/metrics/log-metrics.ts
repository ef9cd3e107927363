// Publishes the state of the log's outputs, because an output that hangs cannot report itself.

import type { Logger } from "../../../base/log/logger.ts";
import type { MetricRegistry } from "../../../base/metrics/metric-registry.ts";

export function registerLogMetrics(registry: MetricRegistry, log: Logger): void {
  const states = () => log.outputs?.states() ?? [];
  registry.labelled(
    "gauge",
    "portal_log_output_stalled_seconds",
    "How long a log output has been waiting for one write, or 0 if that is less than a second.",
    () => states().map(({ name, stalledMs }) => [{ output: name }, stalledMs / 1000]),
  );
  registry.labelled(
    "counter",
    "portal_log_dropped_lines_total",
    "Log lines lost because an output's queue was full or a write failed.",
    () => states().map(({ name, droppedLines }) => [{ output: name }, droppedLines]),
  );
}
