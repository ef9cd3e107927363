// Tells agents which instances of a site run a generation that has been deployed successfully. The
// default check lets those serve whatever their home page returns (see health/default-check.ts).
//
// The mark is in the order, so that an agent still has it after a reboot or while it is cut off.

import { isCurrent } from "../../shared/model/records.ts";
import { jsonOf } from "../../shared/store/record.ts";
import { putJson, unchangedEntry } from "../../shared/store/store.ts";
import type { PlanBuilder } from "./plan-builder.ts";
import type { ReplicaSet } from "./replica-set.ts";

export function markProvenOrders(builder: PlanBuilder, replicaSet: ReplicaSet): void {
  const { worker, record, spec, fresh, stale } = replicaSet;
  const good = worker.deployment?.value.goodGeneration;
  if (!spec.site || good === undefined) return;
  for (const allocation of [...fresh, ...stale]) {
    if (!allocation.order || builder.isStopping(allocation)) continue;
    const { entry, value } = allocation.order;
    const { generation, provenGeneration } = value;
    // An exact rollback runs the good generation under a new number.
    const isRestored = isCurrent(record, good) && isCurrent(record, generation);
    if (provenGeneration === generation || (generation > good && !isRestored)) continue;
    builder.addAction({
      conditions: [unchangedEntry(entry)],
      changes: [putJson(entry.key, { ...jsonOf(entry), provenGeneration: generation })],
    });
  }
}
