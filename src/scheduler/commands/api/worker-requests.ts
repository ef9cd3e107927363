// The bodies of the requests that create and change a worker. Worker files, portal.yaml and the
// importers produce the same request as POST /manage/create.

import { z } from "zod";
import { nameSchema } from "../../shared/model/names.ts";
import { updateSchema, workerSpecSchema } from "../../shared/model/worker-spec.ts";

const count = workerSpecSchema.shape.count.unwrap();

const updateOrder = updateSchema.shape.order
  .unwrap()
  .optional()
  .describe("The default is start-first for a site, and stop-first otherwise.");

const threadCount = z.number().int().min(1).max(1024);

/**
 * Body of POST /manage/create. It is a specification in which `taskName` is an alias for `name`,
 * and `threadCount` for `run.threadCount`.
 */
export const createRequestSchema = workerSpecSchema
  .partial({ name: true, run: true })
  .extend({
    count: count
      .optional()
      .describe("If omitted, an existing worker keeps its count and a new one gets 1."),
    update: updateSchema.extend({ order: updateOrder }).prefault({}),
    taskName: nameSchema.optional(),
    threadCount: threadCount.optional(),
  })
  .meta({ id: "CreateRequest" });

export type CreateRequest = z.input<typeof createRequestSchema>;
/**
 * Optimistic concurrency for all changes. If the worker's revision differs from `expectedRevision`,
 * the request fails with 409. The If-Match header has the same effect. Without either, the change
 * is unconditional.
 */
const expected = { expectedRevision: z.number().int().min(1).optional() };

/**
 * Body of PUT /manage/workers/:name. It is the complete new specification, in which the name and
 * the count are optional.
 */
export const replaceRequestSchema = createRequestSchema
  .extend(expected)
  .meta({ id: "ReplaceRequest" });

export const scaleRequestSchema = z
  .strictObject({ count, ...expected })
  .meta({ id: "ScaleRequest" });

/** Optional body of the restart, stop and start requests. */
export const changeRequestSchema = z.strictObject(expected).meta({ id: "ChangeRequest" });

/** Body of the roll-back request. The default generation is the last earlier one that succeeded. */
export const rollBackRequestSchema = z
  .strictObject({ generation: z.number().int().min(1).optional(), ...expected })
  .meta({ id: "RollBackRequest" });
