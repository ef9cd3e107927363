// Answers a query for logs, for the command line and the REST API. The result is the output of
// instances, a site's request log, or the output together with the failed requests.

import { readClusterState } from "../../planner/state/cluster-state.ts";
import { noSuchWorker } from "../../shared/changes/find-worker.ts";
import { ControlError } from "../../shared/model/control-error.ts";
import type { Store } from "../../shared/store/store.ts";
import { chooseProcesses, findAppLogs } from "./find-app-logs.ts";
import { findLogs } from "./log-sources.ts";
import { requestLogInputs } from "./request-log-inputs.ts";
import { siteAgents, sitesAmong } from "./site-agents.ts";
import { readWorkerLogs, type WorkerLogOptions } from "./worker-logs.ts";

export interface LogsQuery extends Omit<WorkerLogOptions, "app" | "worker" | "requestLogs"> {
  /** Whether the name is that of an app, of which `process` may select one process. */
  readonly app?: boolean | undefined;
  readonly process?: string | undefined;
  /** Selects the request log instead of the output. */
  readonly requests?: boolean | undefined;
  /** Formats each line of `requests` as a JSON object. */
  readonly json?: boolean | undefined;
  /** Adds the failed requests to the output. */
  readonly failures?: boolean | undefined;
}

type Chunks = AsyncGenerator<Uint8Array, void>;

/** Yields the logs of the worker or app `name`, as `readWorkerLogs` does. */
export function queryLogs(store: Store, name: string, query: LogsQuery): Chunks {
  return query.requests ? readRequests(store, name, query) : readOutput(store, name, query);
}

async function* readRequests(store: Store, name: string, query: LogsQuery): Chunks {
  if (query.slot !== undefined || query.stream) {
    const message = "The request log belongs to the whole site, not to an instance or a stream";
    throw new ControlError("invalid", message, {
      hint: `to see one instance's requests, search for "${name}/0"`,
    });
  }
  const { exists, sites, sources } = await findRequestLogs(store, name, query);
  if (!exists) throw noSuchWorker(name);
  if (sites.length === 0) {
    const message = `"${query.process ?? name}" is not a site, so it has no request log`;
    throw new ControlError("not-found", message, {
      hint: "give it a domain, or deploy it with --site",
    });
  }
  if (sources.length === 0) {
    const message = `There is no agent${query.agent ? ` "${query.agent}"` : ""}, so there is no request log`;
    throw new ControlError("not-found", message, { hint: "`portal agents list` shows the agents" });
  }
  const requestLogs = requestLogInputs(store, sources, { ...query, kind: "all" });
  yield* readWorkerLogs(store, [], { ...query, app: undefined, requestLogs });
}

async function* readOutput(store: Store, name: string, query: LogsQuery): Chunks {
  const failed = query.failures ? (await findRequestLogs(store, name, query)).sources : [];
  const requestLogs = requestLogInputs(store, failed, { ...query, kind: "failed", json: false });
  const found = await findOutput(store, name, query).catch((error: unknown) => {
    if (error instanceof ControlError && failed.length > 0) return error;
    throw error;
  });
  const options = { ...query, app: undefined, requestLogs };
  if (!(found instanceof ControlError))
    return yield* readWorkerLogs(store, found.sources, { ...options, ...found.choice });
  // Requests also fail while no instance has a log. The error applies only if none has failed.
  let isEmpty = true;
  for await (const chunk of readWorkerLogs(store, [], { ...options, worker: name })) {
    isEmpty = false;
    yield chunk;
  }
  if (isEmpty) throw found;
}

async function findOutput(store: Store, name: string, query: LogsQuery) {
  const { app, slot, agent } = query;
  if (app) return findAppLogs(store, name, query);
  return { sources: await findLogs(store, name, { slot, agent }), choice: {} };
}

async function findRequestLogs(store: Store, name: string, { app, process, agent }: LogsQuery) {
  const cluster = await readClusterState(store);
  const sites = sitesAmong(cluster, app ? chooseProcesses(cluster, name, process) : [name]);
  const agents = siteAgents(cluster).filter((it) => it.agent === (agent ?? it.agent));
  const sources = agents.flatMap((it) => sites.map((worker) => ({ ...it, worker })));
  return { exists: app || cluster.workers.has(name), sites, sources };
}
