// Serves the calls of deploy tokens, as a fastify plugin. Transfer acts as its own store user here,
// so each call is checked against the token's scope. A token never holds a lease, because Transfer
// writes its events and queries agents for it.

import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { finished } from "node:stream";
import { gunzipSync } from "node:zlib";
import type { FastifyInstance, FastifyRequest } from "fastify";
import { unreachable } from "../../../base/assert.ts";
import { SerialQueue } from "../../../base/async/serial-queue.ts";
import { RateLimitedLogger } from "../../../base/log/rate-limited-logger.ts";
import { escapeLine } from "../../../base/text/escape-controls.ts";
import { PortalError } from "../../../client/index.ts";
import { repeat } from "../../../io/time/repeat.ts";
import { queryAgent } from "../../commands/cluster/query-agent.ts";
import { serverAddresses, verifySecret } from "../../commands/tokens/deploy-tokens.ts";
import {
  type Call,
  callPath,
  callSchema,
  callType,
  encodeMessage,
  heartbeatMs,
  joinPath,
  keepsOrderHeader,
} from "../../commands/tokens/token-protocol.ts";
import { readWhy } from "../../commands/view/why-view.ts";
import { check } from "../../shared/model/check.ts";
import { ControlError } from "../../shared/model/control-error.ts";
import { prefixes, serverKeys } from "../../shared/model/keys.ts";
import { EventWriter } from "../../shared/store/event-writer.ts";
import { textOf } from "../../shared/store/record.ts";
import { readServers } from "../../shared/store/server-records.ts";
import type { StoreDependencies } from "../../shared/store/store.ts";
import { errorReply } from "../http/error-reply.ts";
import { partyOf } from "../http/party.ts";
import { addConsoleRoute } from "./console-route.ts";
import { TokenScope } from "./token-scope.ts";
import { commitAs, type TokenCaller } from "./write-rules.ts";

const maxCallBytes = 4 * 1024 * 1024;
/** Further calls of the same token are rejected. Following a log takes one call per instance. */
const maxCallsPerToken = 128;
const refusalLimit = { maxLines: 10, periodMs: 60_000 };
const maxReasonLength = 300;

export async function tokenRoutes(server: FastifyInstance, dependencies: StoreDependencies) {
  const { clock, log } = dependencies;
  const events = new EventWriter(randomUUID().slice(0, 8), dependencies);
  const inFlight = new Map<FastifyRequest, TokenCaller>();
  const queues = new Map<string | null, SerialQueue>();
  const verify = tokenVerifier(dependencies);
  const errorLine = errorReporter(dependencies, inFlight);
  server.setErrorHandler((error, request, reply) =>
    reply.code(errorReply(error).status).send(errorLine(error, request)),
  );
  server.addContentTypeParser(callType, { parseAs: "buffer" }, (_, body, done) => done(null, body));
  // This hook runs before the body is read.
  server.addHook("onRequest", async (request, reply) => {
    const { id, app, joins } = await verify(request);
    const by = `token ${id}`;
    if ([...inFlight.values()].filter((other) => other.by === by).length >= maxCallsPerToken)
      throw new ControlError("too-many", `The token has ${maxCallsPerToken} calls in flight`);
    const workerWrites = queues.get(app) ?? new SerialQueue();
    queues.set(app, workerWrites);
    const party = partyOf(`${joins ? "join" : "deploy"} ${by}`, request.socket);
    const store = dependencies.store.onBehalfOf?.(party) ?? dependencies.store;
    const mayDropOrder = request.headers[keepsOrderHeader] === undefined;
    inFlight.set(request, { store, scope: new TokenScope(app), by, workerWrites, mayDropOrder });
    finished(reply.raw, () => inFlight.delete(request));
  });
  server.post(callPath, async (request, reply) => {
    const call = check(callSchema, inflate(request.body), "The call");
    const caller = inFlight.get(request);
    const { raw } = reply.hijack();
    if (!caller) return;
    const stop = new AbortController();
    const { signal } = stop;
    finished(raw, () => stop.abort());
    // Revoking a token also ends its streams.
    const heartbeat = repeat(clock, heartbeatMs, async (ended) => {
      await verify(request).catch((error) => error instanceof ControlError && stop.abort(error));
      if (!ended.aborted) raw.write("\n");
    });
    try {
      for await (const result of serve(call, caller, events, signal)) {
        if (!raw.write(`${encodeMessage({ result })}\n`)) await once(raw, "drain", { signal });
      }
    } catch (error) {
      if (!signal.aborted) raw.write(errorLine(error, request));
    }
    heartbeat.cancel();
    raw.end(signal.reason instanceof ControlError ? errorLine(signal.reason, request) : "");
  });
  server.post(joinPath, async (request) => {
    const caller = inFlight.get(request);
    if (!caller) return;
    const { store, by } = caller;
    const [entry] = (await store.readKeys([serverKeys.credentials])).entries;
    log.info(`${request.ip} has used the join ${by}`);
    const result = { credentials: entry && textOf(entry), servers: await readServers(store) };
    return `${encodeMessage({ result })}\n`;
  });
  addConsoleRoute(server, { clock, verify, callerOf: (request) => inFlight.get(request) });
}

/** Returns a function that resolves to a request's token, or rejects with a ControlError. */
function tokenVerifier({ store, clock }: StoreDependencies) {
  return ({ headers, routeOptions }: FastifyRequest) =>
    verifySecret(store, headers.authorization?.replace(/^Bearer /, "") ?? "", {
      joins: routeOptions.url === joinPath,
      nowMs: clock.wallNow(),
    });
}

/**
 * Returns a function that turns a request's error into a line of its response. It logs refusals,
 * which never reach the store and its audit log. Each kind has its own limit, so that a port scanner
 * cannot hide a valid token that exceeds its scope.
 */
function errorReporter(
  { clock, log }: StoreDependencies,
  inFlight: ReadonlyMap<FastifyRequest, TokenCaller>,
) {
  const refusals = new Map(
    ["unauthenticated", "forbidden"].map((code) => [
      code,
      new RateLimitedLogger(refusalLimit, clock),
    ]),
  );
  return (error: unknown, request: FastifyRequest): string => {
    const { body, isBug } = errorReply(error);
    if (isBug) log.error("a call with a deploy token failed", { error });
    if (error instanceof PortalError) {
      body.message = `Transfer cannot use its store: ${body.message}`;
      body.hint = "repeat the command, or run `portal cluster health` on the server";
    } else {
      refusals.get(body.code)?.log((suppressed) => {
        const { name, address } = partyOf(inFlight.get(request)?.by ?? "a token", request.socket);
        const reason = escapeLine(body.message.slice(0, maxReasonLength));
        // The short format of the log omits the fields.
        log.warn(`refused a call with ${name} from ${address}: ${reason}`, {
          address,
          reason,
          ...(suppressed > 0 && { suppressed }),
        });
      });
    }
    return `${encodeMessage({ error: body })}\n`;
  };
}

async function* serve(
  call: Call,
  caller: TokenCaller,
  events: EventWriter,
  signal: AbortSignal,
): AsyncGenerator<unknown, void, void> {
  const { store, scope, by } = caller;
  switch (call.method) {
    case "describe":
      return yield { app: scope.app, by, servers: await serverAddresses(store) };
    case "shortage":
      return yield await store.readShortage?.();
    case "why":
      if (!scope.hasWorker(call.worker)) throw scope.refusal(`read ${call.worker}`);
      return yield await readWhy(store, call.worker, Date.now());
    case "read": {
      const refused = call.prefixes.find((prefix) => !scope.mayList(prefix));
      if (refused) throw scope.refusal(`read ${refused}`);
      const { revision, entries } = await store.read([...new Set(call.prefixes)]);
      return yield { revision, entries: entries.filter((entry) => scope.sees(entry)) };
    }
    case "readKeys": {
      const refused = call.keys.find((key) => !scope.mayRead(key));
      if (refused) throw scope.refusal(`read ${refused}`);
      return yield await store.readKeys([...new Set(call.keys)]);
    }
    case "watch":
      if (!scope.mayList(call.prefix)) throw scope.refusal(`read ${call.prefix}`);
      for await (const changes of store.watch(call.prefix, call.revision, signal)) {
        const visible = changes.filter(({ entry }) => scope.sees(entry));
        if (visible.length > 0) yield visible;
      }
      return;
    case "commit": {
      const commit = () => {
        signal.throwIfAborted();
        return commitAs(caller, call.conditions, call.changes);
      };
      const isOfWorker = call.changes.some(
        (it) => "put" in it && it.put.startsWith(prefixes.workers),
      );
      return yield await (isOfWorker ? caller.workerWrites.run(commit) : commit());
    }
    case "event": {
      const { worker, slot, message } = call;
      if (!scope.hasWorker(worker)) throw scope.refusal(`write events of ${worker}`);
      return yield await events.write([{ kind: "change", worker, slot, message }], store);
    }
    case "queryAgent": {
      const { request, timeoutMs } = call;
      if (!scope.hasWorker(request.worker))
        throw scope.refusal(`ask an agent about ${request.worker ?? "its machine"}`);
      return yield* queryAgent(store, { ...call, timeoutMs, signal });
    }
    default:
      unreachable(call);
  }
}

function inflate(body: unknown): unknown {
  try {
    return JSON.parse(gunzipSync(body as Buffer, { maxOutputLength: maxCallBytes }).toString());
  } catch {
    throw new ControlError("invalid", "The call is not gzipped JSON of at most 4 MiB");
  }
}
