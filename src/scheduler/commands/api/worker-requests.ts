// The bodies of the requests that create and change a worker. Worker files, portal.yaml and the
// importers produce the same request as POST /manage/create.

import { z } from "zod";
import { withoutDefault } from "../../shared/model/field-types.ts";
import { nameSchema } from "../../shared/model/names.ts";
import { updateSchema } from "../../shared/model/supervision.ts";
import { workerSpecSchema } from "../../shared/model/worker-spec.ts";

const count = workerSpecSchema.shape.count.unwrap();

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
      .describe(
        "The number of instances. With a schedule, it is the number in each run. Default: the current count, or 1 for a new worker.",
      ),
    update: updateSchema
      .extend({ order: withoutDefault(updateSchema.shape.order) })
      .prefault({})
      .meta({ ...workerSpecSchema.shape.update.meta() }),
    taskName: nameSchema.optional().describe("An alias for `name`."),
    threadCount: threadCount.optional().describe("An alias for `run.threadCount`."),
  })
  .meta({ id: "CreateRequest" });

export type CreateRequest = z.input<typeof createRequestSchema>;

const expected = {
  expectedRevision: z
    .number()
    .int()
    .min(1)
    .optional()
    .describe("The request fails with 409 unless the worker has this `revision`."),
};

/**
 * Body of PUT /manage/workers/:name. It is the complete new specification, in which the name and
 * the count are optional.
 */
export const replaceRequestSchema = createRequestSchema
  .extend(expected)
  .meta({ id: "ReplaceRequest" });

export const scaleRequestSchema = z
  .strictObject({ count: count.describe("The new number of instances."), ...expected })
  .meta({ id: "ScaleRequest" });

/** Optional body of the restart, stop and start requests. */
export const changeRequestSchema = z.strictObject(expected).meta({ id: "ChangeRequest" });

export const rollBackRequestSchema = z
  .strictObject({
    generation: z
      .number()
      .int()
      .min(1)
      .optional()
      .describe(
        "The generation to return to. Default: the previous code if code is deployed, and otherwise the last generation that succeeded.",
      ),
    ...expected,
  })
  .meta({ id: "RollBackRequest" });
