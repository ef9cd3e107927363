// /manage/watch: server-sent events of all that changes, for pages and for whoever wants to follow.

import { ControlError } from "../control/control-error.ts";
import { prefixes } from "../model/keys.ts";
import { type RouteContext, type TransferServer, textReply } from "./route-context.ts";

const maxReaders = 1_000;
/** A reader with more than this before him is cut off, and starts anew with a snapshot. */
const maxUnreadBytes = 8 * 1024 * 1024;

export function watchRoute(server: TransferServer, { callers, feeds }: RouteContext): void {
  server.get(
    "/manage/watch",
    {
      // Nobody would read what a HEAD request begins, nor end it.
      exposeHeadRoute: false,
      schema: {
        tags: ["events"],
        operationId: "watch",
        summary: "All changes as they happen, as server-sent events",
        description:
          "Begins with `snapshot`; then come `worker`, `worker-gone`, `agent`, `agent-gone`, `event` and `store`, each with JSON as its data.",
        response: textReply("text/event-stream", "Events until the reader leaves."),
      },
    },
    async (request, reply) => {
      const { store, token } = await callers.of(request);
      // Who may not read is told with a status.
      await store.read([prefixes.drains]);
      if (feeds.readers >= maxReaders) {
        throw new ControlError("too-many", `${maxReaders} readers watch this Transfer already`);
      }
      reply.hijack();
      const { raw } = reply;
      for (const [name, value] of Object.entries(reply.getHeaders())) {
        if (value !== undefined) raw.setHeader(name, value);
      }
      raw.writeHead(200, {
        "content-type": "text/event-stream; charset=utf-8",
        "cache-control": "no-store",
        "x-accel-buffering": "no",
      });
      raw.write("retry: 1000\n\n");
      const remove = feeds.add(token, store, {
        send: (text) => {
          if (raw.writableLength > maxUnreadBytes) raw.destroy();
          else raw.write(text);
        },
        end: () => raw.end(),
      });
      raw.on("close", remove);
      // He may have left while the store was asked, and is not told of a second time.
      if (raw.destroyed) remove();
      raw.on("error", () => raw.destroy());
    },
  );
}
