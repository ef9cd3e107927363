// The routes /manage/create and /manage/workers, which change workers and report their status.

import type { FastifyReply, FastifyRequest } from "fastify";
import {
  historyViewSchema,
  type WorkerView,
  whyViewSchema,
  workerListSchema,
  workerViewSchema,
} from "../../commands/api/api.ts";
import {
  changeRequestSchema,
  createRequestSchema,
  replaceRequestSchema,
  rollBackRequestSchema,
  scaleRequestSchema,
} from "../../commands/api/worker-requests.ts";
import { readHistory } from "../../commands/view/history-view.ts";
import { readWhy } from "../../commands/view/why-view.ts";
import { workerList, workerView } from "../../commands/view/worker-view.ts";
import { rollBackWorker } from "../../commands/workers/roll-back.ts";
import { specOfRequest } from "../../commands/workers/spec-of-request.ts";
import { readClusterState } from "../../planner/state/cluster-state.ts";
import { withoutShownCutOff } from "../../shared/changes/compat/shown-cut-off.ts";
import { noSuchWorker, rejectMissing } from "../../shared/changes/find-worker.ts";
import {
  type Changed,
  createWorker,
  deleteWorker,
  replaceWorker,
  restartWorker,
  scaleWorker,
  stopWorker,
} from "../../shared/changes/worker-changes.ts";
import { ControlError } from "../../shared/model/control-error.ts";
import type { Caller } from "../http/callers.ts";
import { errorReplies, namedParams, type RouteContext, replies } from "./route-context.ts";

const tags = ["workers"];

export function workerRoutes({ route, now, sentBodies }: RouteContext): void {
  const show = async (caller: Caller, name: string, reply: FastifyReply): Promise<WorkerView> => {
    const view = workerView(await readClusterState(caller.store), name, now());
    if (!view) return rejectMissing(caller.store, name);
    reply.header("etag", `"${view.revision}"`);
    return view;
  };

  route("POST", "/manage/create", {
    tags,
    operationId: "createWorker",
    summary: "Create a worker",
    description:
      "Returns 201 if the worker was created, and 200 if an identical one exists. `taskName` is an alias for `name`, and `threadCount` for `run.threadCount`.",
    body: createRequestSchema,
    response: { ...replies(workerViewSchema, 201), 200: workerViewSchema },
    handle: async (caller, request, reply) => {
      const requested = specOfRequest(request.body);
      const spec = await withoutShownCutOff(caller.store, requested, sentBodies.get(request));
      const { isNew } = await createWorker(caller, spec);
      reply.code(isNew ? 201 : 200).header("location", `/manage/workers/${spec.name}`);
      return show(caller, spec.name, reply);
    },
  });

  route("GET", "/manage/workers", {
    tags,
    operationId: "listWorkers",
    summary: "List workers with their instances",
    response: replies(workerListSchema),
    handle: async ({ store }) => workerList(await readClusterState(store), now()),
  });

  route("GET", "/manage/workers/:name", {
    tags,
    operationId: "getWorker",
    summary: "Get a worker with its instances and problems",
    params: namedParams,
    response: replies(workerViewSchema),
    handle: async (caller, request, reply) => show(caller, request.params.name, reply),
  });

  route("PUT", "/manage/workers/:name", {
    tags,
    operationId: "replaceWorker",
    summary: "Replace a worker's specification",
    description:
      "Omitted fields get their defaults, except that an omitted `count` keeps the current one. Instances are replaced according to `update`. Changing only `count` replaces none.",
    params: namedParams,
    body: replaceRequestSchema,
    response: replies(workerViewSchema),
    handle: async (caller, request, reply) => {
      const { expectedRevision, ...body } = request.body;
      const requested = specOfRequest(body, request.params.name);
      const spec = await withoutShownCutOff(caller.store, requested, sentBodies.get(request));
      await replaceWorker(caller, spec, { expectedRevision: expected(request, expectedRevision) });
      return show(caller, spec.name, reply);
    },
  });

  route("DELETE", "/manage/workers/:name", {
    tags,
    operationId: "deleteWorker",
    summary: "Delete a worker and stop its instances",
    description: "Returns immediately. The instances remain listed until they have stopped.",
    params: namedParams,
    response: {
      ...errorReplies,
      204: { type: "null", description: "The worker was deleted." },
    },
    handle: async (caller, request, reply) => {
      await deleteWorker(caller, request.params.name, expected(request));
      return reply.code(204).send();
    },
  });

  const change = <Body>(
    verb: string,
    operationId: string,
    summary: string,
    body: Parameters<typeof replies>[0],
    act: (caller: Caller, name: string, body: Body, revision?: number) => Promise<Changed>,
  ) =>
    route("POST", `/manage/workers/:name/${verb}`, {
      tags,
      operationId,
      summary,
      params: namedParams,
      body,
      response: replies(workerViewSchema),
      handle: async (caller, request, reply) => {
        const { name } = request.params;
        const input = request.body as Body & { readonly expectedRevision?: number };
        await act(caller, name, input, expected(request, input.expectedRevision));
        return show(caller, name, reply);
      },
    });

  change<{ count: number }>(
    "scale",
    "scaleWorker",
    "Change the number of instances",
    scaleRequestSchema,
    (caller, name, { count }, revision) => scaleWorker(caller, name, count, revision),
  );
  change(
    "restart",
    "restartWorker",
    "Restart all instances according to `update`",
    changeRequestSchema,
    (caller, name, _, revision) => restartWorker(caller, name, revision),
  );
  change(
    "stop",
    "stopWorker",
    "Stop all instances but keep the worker",
    changeRequestSchema,
    (caller, name, _, revision) => stopWorker(caller, name, true, revision),
  );
  change(
    "start",
    "startWorker",
    "Start a worker that was stopped",
    changeRequestSchema,
    (caller, name, _, revision) => stopWorker(caller, name, false, revision),
  );
  change<{ generation?: number }>(
    "roll-back",
    "rollBackWorker",
    "Roll back to an earlier generation",
    rollBackRequestSchema,
    (caller, name, { generation }, revision) => rollBackWorker(caller, name, generation, revision),
  );

  route("GET", "/manage/workers/:name/history", {
    tags,
    operationId: "getHistory",
    summary: "List a worker's generations, newest first",
    params: namedParams,
    response: replies(historyViewSchema),
    handle: async ({ store }, request) => {
      const history = await readHistory(store, request.params.name);
      if (!history) throw noSuchWorker(request.params.name);
      return history;
    },
  });

  route("GET", "/manage/workers/:name/why", {
    tags,
    operationId: "explainWorker",
    summary: "Explain why a worker is not in its desired state",
    params: namedParams,
    response: replies(whyViewSchema),
    handle: async ({ store }, request) => {
      const why = await readWhy(store, request.params.name, now());
      return why ?? rejectMissing(store, request.params.name);
    },
  });
}

/**
 * Returns the revision that the caller expects, from the body or the If-Match header, if it gave
 * one.
 */
function expected(request: FastifyRequest, inBody?: number): number | undefined {
  const tag = request.headers["if-match"];
  if (inBody !== undefined || tag === undefined || tag === "*") return inBody;
  const revision = /^"(\d{1,15})"$/.exec(tag)?.[1];
  if (revision !== undefined) return Number(revision);
  throw new ControlError("invalid", "The If-Match header is not a valid worker ETag", {
    hint: 'Send the worker\'s revision in quotes, as in If-Match: "42".',
  });
}
