// The routes that restart one instance, run a schedule, rebalance and apply several workers.

import { appliedView, applyAfterPreview, previewWorkers } from "../control/preview-workers.ts";
import { rebalance } from "../control/rebalance.ts";
import { restartInstance } from "../control/restart-instance.ts";
import { runSchedule } from "../control/run-schedule.ts";
import { specOfRequest } from "../control/spec-of-request.ts";
import { noSuchWorker } from "../control/worker-changes.ts";
import { slotSchema } from "../model/names.ts";
import { readClusterState } from "../view/read-cluster-state.ts";
import { workerView } from "../view/worker-view.ts";
import { runViewSchema, workerReplySchema } from "./api.ts";
import {
  appliedListSchema,
  applyRequestSchema,
  rebalanceRequestSchema,
  rebalanceViewSchema,
} from "./operations-api.ts";
import { namedParams, type RouteContext, replies, type TransferServer } from "./route-context.ts";

export function operationRoutes(server: TransferServer, context: RouteContext): void {
  instanceRoutes(server, context);
  clusterRoutes(server, context);
}

function instanceRoutes(server: TransferServer, { callers, now }: RouteContext): void {
  server.post(
    "/manage/workers/:name/instances/:slot/restart",
    {
      schema: {
        tags: ["workers"],
        operationId: "restartInstance",
        summary: "Restart one instance",
        description: "Returns as soon as the request is stored. The generation does not change.",
        params: namedParams.extend({ slot: slotSchema }),
        response: replies(workerReplySchema),
      },
    },
    async (request) => {
      const caller = await callers.of(request);
      const { name, slot } = request.params;
      await restartInstance(caller, name, slot);
      const view = workerView(await readClusterState(caller.store), name, now());
      if (!view) throw noSuchWorker(name);
      return view;
    },
  );

  server.post(
    "/manage/workers/:name/run",
    {
      schema: {
        tags: ["workers"],
        operationId: "runSchedule",
        summary: "Start a run of a scheduled worker now",
        description: "Returns 409 if `schedule.overlap` does not allow another run.",
        params: namedParams,
        response: replies(runViewSchema, 202),
      },
    },
    async (request, reply) => {
      const { view } = await runSchedule(await callers.of(request), request.params.name);
      return reply.code(202).send(view);
    },
  );
}

function clusterRoutes(server: TransferServer, { callers }: RouteContext): void {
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
      const workers = request.body.workers.map((one) => ({ spec: specOfRequest(one) }));
      const apply = request.body.dryRun ? previewWorkers : applyAfterPreview;
      return { workers: (await apply(await callers.of(request), workers)).map(appliedView) };
    },
  );

  server.post(
    "/manage/rebalance",
    {
      schema: {
        tags: ["agents"],
        operationId: "rebalance",
        summary: "Move instances of services to agents that have fewer",
        body: rebalanceRequestSchema,
        response: replies(rebalanceViewSchema),
      },
    },
    async (request) => (await rebalance(await callers.of(request), request.body)).view,
  );
}
