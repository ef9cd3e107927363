// The routes that restart or signal instances, run a schedule, rebalance and apply several workers.

import { z } from "zod";
import { runViewSchema, workerViewSchema } from "../../commands/api/api.ts";
import {
  appliedListSchema,
  applyRequestSchema,
  rebalanceRequestSchema,
  rebalanceViewSchema,
} from "../../commands/api/operations-api.ts";
import { rebalance } from "../../commands/cluster/rebalance.ts";
import { workerView } from "../../commands/view/worker-view.ts";
import {
  appliedView,
  applyAfterPreview,
  previewWorkers,
} from "../../commands/workers/preview-workers.ts";
import { restartInstance } from "../../commands/workers/restart-instance.ts";
import { runSchedule } from "../../commands/workers/run-schedule.ts";
import { signalWorker } from "../../commands/workers/signal-worker.ts";
import { specOfRequest } from "../../commands/workers/spec-of-request.ts";
import { readClusterState } from "../../planner/state/cluster-state.ts";
import { withoutShownCutOff } from "../../shared/changes/compat/shown-cut-off.ts";
import { noSuchWorker } from "../../shared/changes/find-worker.ts";
import { slotSchema } from "../../shared/model/names.ts";
import { deliverySchema, signalSchema } from "../../shared/model/signals.ts";
import { namedParams, type RouteContext, replies, type TransferServer } from "./route-context.ts";

export function instanceRoutes({ route, now }: RouteContext): void {
  route("POST", "/manage/workers/:name/instances/:slot/restart", {
    tags: ["workers"],
    operationId: "restartInstance",
    summary: "Restart one instance",
    description: "Returns as soon as the request is stored. The generation does not change.",
    params: namedParams.extend({ slot: slotSchema }),
    response: replies(workerViewSchema),
    handle: async (caller, request) => {
      const { name, slot } = request.params;
      await restartInstance(caller, name, slot);
      const view = workerView(await readClusterState(caller.store), name, now());
      if (!view) throw noSuchWorker(name);
      return view;
    },
  });

  route("POST", "/manage/workers/:name/run", {
    tags: ["workers"],
    operationId: "runSchedule",
    summary: "Start a run of a scheduled worker now",
    description: "Returns 409 if `schedule.overlap` does not allow another run.",
    params: namedParams,
    response: replies(runViewSchema, 202),
    handle: async (caller, request, reply) => {
      const { view } = await runSchedule(caller, request.params.name);
      return reply.code(202).send(view);
    },
  });
}

export function clusterRoutes(
  server: TransferServer,
  { route, callers, sentBodies }: RouteContext,
): void {
  server.post(
    "/manage/apply",
    {
      schema: {
        tags: ["workers"],
        operationId: "applyWorkers",
        summary: "Create or replace several workers, or preview that with `dryRun`",
        body: applyRequestSchema,
        response: replies(appliedListSchema),
      },
    },
    async (request) => {
      const specs = request.body.workers.map((one) => specOfRequest(one));
      const caller = await callers.of(request);
      const sent = sentBodies.get(request) as { workers: unknown[] };
      const workers = [];
      for (const [at, spec] of specs.entries())
        workers.push({ spec: await withoutShownCutOff(caller.store, spec, sent.workers[at]) });
      const apply = request.body.dryRun ? previewWorkers : applyAfterPreview;
      return { workers: (await apply(caller, workers)).map(appliedView) };
    },
  );

  route("POST", "/manage/rebalance", {
    tags: ["agents"],
    operationId: "rebalance",
    summary: "Move instances of services to agents that have fewer",
    body: rebalanceRequestSchema,
    response: replies(rebalanceViewSchema),
    handle: async (caller, request) => (await rebalance(caller, request.body)).view,
  });
}

const signalRequestSchema = z.strictObject({
  signal: z.string().max(16).describe("A name such as `SIGHUP` or `hup`."),
  slot: slotSchema
    .optional()
    .describe("Selects one instance, such as `0`. Default: all instances."),
});

const signalReplySchema = z.object({ signal: signalSchema, instances: z.array(deliverySchema) });

export function signalRoute({ route }: RouteContext): void {
  route("POST", "/manage/workers/:name/signal", {
    tags: ["workers"],
    operationId: "signalWorker",
    summary: "Send a signal to a worker or to one of its instances",
    description:
      "Returns when the agents have sent the signal. An instance that did not receive it has a `problem`. If no instance received it, the response is an error.",
    params: namedParams,
    body: signalRequestSchema,
    response: replies(signalReplySchema),
    handle: async (caller, request) => signalWorker(caller, request.params.name, request.body),
  });
}
