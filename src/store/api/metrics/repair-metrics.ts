// Publishes a member's damage, repairs and scrubbing. These metrics need no replica, so they are
// also served during a repair.

import type { MetricRegistry, Sample } from "../../../base/metrics/metric-registry.ts";
import type { DamageKind, RepairStatus } from "../../member/damage/repair-status.ts";

export function registerRepairMetrics(registry: MetricRegistry, status: RepairStatus): void {
  const byKind = (read: (kind: DamageKind) => number) => () =>
    Object.keys(status.found).map((kind): Sample => [{ kind }, read(kind as DamageKind)]);
  registry.labelled(
    "gauge",
    "portal_damaged",
    "Whether the member has damage that is not repaired yet.",
    byKind((kind) =>
      Number(status.damages.some((one) => one.kind === kind && one.cause !== "move")),
    ),
  );
  const found = byKind((kind) => status.found[kind]);
  registry.labelled("counter", "portal_damage_found_total", "Times that damage was found.", found);
  const repaired = byKind((kind) => status.repaired[kind]);
  registry.labelled("counter", "portal_repairs_total", "Repairs completed.", repaired);
  registry.counter(
    "portal_repair_assumptions_total",
    "Times that the member stopped waiting for a voter that may hold writes which it lacks.",
    () => status.assumptions,
  );
  registry.gauge(
    "portal_repair_blocked",
    "Whether a repair is waiting for another member or for the operator.",
    () => Number(status.damages.some(({ isBlocked }) => isBlocked)),
  );
  for (const part of ["done", "total"] as const) {
    const help = `${part === "done" ? "Progress" : "Size"} of the current`;
    const field = `${part}Bytes` as const;
    registry.gauge(`portal_repair_${part}_bytes`, `${help} download from a peer.`, () =>
      status.damages.reduce((sum, damage) => sum + damage[field], 0),
    );
    registry.gauge(`portal_scrub_${part}_bytes`, `${help} scrub.`, () => status.scrub[field]);
  }
  registry.gauge(
    "portal_scrub_completed_timestamp_seconds",
    "Unix time at which the last complete scrub ended, or 0 if none has.",
    () => (status.scrub.completedAtMs ?? 0) / 1000,
  );
}
