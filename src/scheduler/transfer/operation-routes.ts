// The routes for operations that leave a worker's specification unchanged.

import { restartInstance } from "../control/restart-instance.ts";
import { runSchedule } from "../control/run-schedule.ts";
import { noSuchWorker } from "../control/worker-changes.ts";
import { slotSchema } from "../model/names.ts";
import { readClusterState } from "../view/read-cluster-state.ts";
import { workerView } from "../view/worker-view.ts";
import { runViewSchema, workerReplySchema } from "./api.ts";
import { namedParams, type RouteContext, replies, type TransferServer } from "./route-context.ts";

export function operationRoutes(server: TransferServer, { callers, now }: RouteContext): void {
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
