// The log routes of a worker. Log text is streamed to the client with backpressure.

import { Readable } from "node:stream";
import { logSourceListSchema, logsQuerySchema } from "../../commands/api/monitoring-api.ts";
import { rangeOf } from "../../commands/monitoring/log-range.ts";
import { logSourceList, readLogSources } from "../../commands/monitoring/log-sources.ts";
import { queryLogs } from "../../commands/monitoring/query-logs.ts";
import {
  namedParams,
  type RouteContext,
  replies,
  type TransferServer,
  textReply,
} from "./route-context.ts";

export function logRoute(server: TransferServer, { route, callers, now }: RouteContext): void {
  server.get(
    "/manage/workers/:name/logs",
    {
      schema: {
        tags: ["workers"],
        operationId: "readLogs",
        summary: "Read the output of a worker's instances as text",
        description:
          "Returns the log of the instance in `slot`, or of all instances in time order with each line prefixed by its instance.",
        params: namedParams,
        querystring: logsQuerySchema,
        response: textReply("text/plain", "The log lines."),
      },
    },
    async (request, reply) => {
      const disconnected = new AbortController();
      reply.raw.on("close", () => disconnected.abort());
      const { store } = await callers.of(request);
      const { name } = request.params;
      const { download: all, ...query } = request.query;
      const range = rangeOf({ ...query, all }, now());
      const logs = queryLogs(store, name, { ...query, ...range, signal: disconnected.signal });
      // Read the first chunk before sending the headers, so that an unresponsive agent results in
      // an error status.
      const first = await logs.next();
      const file = [name, query.slot, query.stream, query.requests && "requests"]
        .filter(Boolean)
        .join("-");
      if (all) reply.header("content-disposition", `attachment; filename="${file}.log"`);
      reply.type("text/plain; charset=utf-8").header("x-content-type-options", "nosniff");
      // Send the headers now, because an idle log may produce no output for hours.
      if (query.follow) reply.raw.once("pipe", () => reply.raw.flushHeaders());
      return reply.send(Readable.from(withFirst(first, logs), { objectMode: false }));
    },
  );

  route("GET", "/manage/workers/:name/log-sources", {
    tags: ["workers"],
    operationId: "listLogSources",
    summary: "List a worker's logs, including those of past instances",
    params: namedParams,
    response: replies(logSourceListSchema),
    handle: async ({ store }, request) => {
      const found = await readLogSources(store, request.params.name);
      return logSourceList(found);
    },
  });
}

async function* withFirst<Chunk>(
  first: IteratorResult<Chunk, void>,
  rest: AsyncIterable<Chunk>,
): AsyncGenerator<Chunk, void> {
  if (first.done) return;
  yield first.value;
  yield* rest;
}
