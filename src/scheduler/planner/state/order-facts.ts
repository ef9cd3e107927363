// The fields of an order that placement and updates depend on. The planner parses only these,
// because orders are numerous and each contains a whole specification.

import { z } from "zod";
import { placementSchema, resourcesSchema } from "../../shared/model/scheduling.ts";
import type { WorkerSpec } from "../../shared/model/worker-spec.ts";

const { cpu, memoryBytes } = resourcesSchema.shape;

export const orderFactsSchema = z.object({
  generation: z.number(),
  stop: z.boolean().default(false),
  move: z.boolean().optional(),
  provenGeneration: z.number().optional(),
  spec: z.object({
    kind: z.enum(["service", "job"]),
    priority: z.number(),
    dependsOn: z.array(z.string()).optional(),
    resources: z.object({ cpu, memoryBytes }),
    placement: z.object({ apartFrom: placementSchema.shape.apartFrom }),
    update: z.object({ order: z.string().optional() }).optional(),
  }),
});

export type OrderFacts = z.output<typeof orderFactsSchema>;

/** The resources and anti-affinity that one instance requires of a machine. */
export interface ResourceRequest {
  readonly worker: string;
  readonly priority: number;
  readonly cpu: number;
  readonly memoryBytes: number;
  readonly apartFrom: readonly string[];
}

export function resourceRequestOf(
  worker: string,
  spec: OrderFacts["spec"] | WorkerSpec,
): ResourceRequest {
  const { priority, resources, placement } = spec;
  const { cpu, memoryBytes } = resources;
  return { worker, priority, cpu, memoryBytes, apartFrom: placement.apartFrom };
}
