// The route POST /manage/workers/:name/deploy, which runs deploy/deploy.ts for stored or remote code.

import { OperationError } from "../../../base/operation-error.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { deployRequestSchema, deployViewSchema } from "../../commands/api/operations-api.ts";
import type { CreateRequest } from "../../commands/api/worker-requests.ts";
import { type DeployObserver, deploy } from "../../commands/deploy/deploy.ts";
import { storedSettings } from "../../commands/deploy/deploy-settings.ts";
import { outcomeOf } from "../../commands/view/change-outcome.ts";
import { type Goal, waitForGoal } from "../../commands/view/wait-for-goal.ts";
import { workerView } from "../../commands/view/worker-view.ts";
import { readClusterState } from "../../planner/state/cluster-state.ts";
import type { Changed } from "../../shared/changes/worker-changes.ts";
import { ControlError } from "../../shared/model/control-error.ts";
import { namedParams, type RouteContext, replies } from "./route-context.ts";

export function deployRoute({ route, now }: RouteContext, clock: Clock): void {
  route("POST", "/manage/workers/:name/deploy", {
    tags: ["workers"],
    operationId: "deployWorker",
    summary: "Give a worker or an app new code",
    description:
      "The worker keeps its other secrets. With `waitMs`, the response waits that long for the outcome and again for a rollback, and is 409 unless the deploy has succeeded.",
    params: namedParams,
    body: deployRequestSchema,
    response: replies(deployViewSchema),
    handle: async (caller, { params: { name }, body }, reply) => {
      const disconnected = new AbortController();
      reply.raw.on("close", () => disconnected.abort());
      const options = { timeoutMs: body.waitMs, signal: disconnected.signal, clock };
      const notes: string[] = [];
      const observer: DeployObserver = {
        note: (line) => notes.push(line),
        onCommit: async (_, summary) => void notes.push(summary),
        onRollback: async () => {},
        async wait(changed) {
          if (body.waitMs !== undefined)
            await waitForGoal(caller.store, goalOf(changed, clock), options);
        },
      };
      const settings = body.settings
        ? { replace: () => body.settings as CreateRequest }
        : storedSettings;
      const request = { ...body, name, settings, readCode: async () => body.artifact };
      await deploy(caller, request, observer).catch((error: unknown) => {
        throw error instanceof OperationError ? new ControlError("conflict", error.message) : error;
      });
      return { worker: workerView(await readClusterState(caller.store), name, now()), notes };
    },
  });
}

function goalOf(changed: Changed, clock: Clock): Goal {
  const { name } = changed.record.spec;
  return (cluster) => {
    const outcome = outcomeOf(cluster, changed, clock.now());
    if (outcome.state === "succeeded") return undefined;
    if (outcome.state === "pending") return { text: `${name} is not ready`, workers: [name] };
    const reason =
      "reason" in outcome ? outcome.reason : cluster.workers.get(name)?.deployment?.value.message;
    throw new OperationError(
      `The deploy of ${name} has not succeeded${reason ? `: ${reason}` : ""}`,
    );
  };
}
