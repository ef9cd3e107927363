// The route /manage/watch, which streams all changes as server-sent events.

import { ControlError } from "../../shared/model/control-error.ts";
import { prefixes } from "../../shared/model/keys.ts";
import { type RouteContext, type TransferServer, textReply } from "./route-context.ts";

const maxReaders = 1_000;
/**
 * A reader with more unread output than this is disconnected. It gets a new snapshot when it
 * reconnects.
 */
const maxUnreadBytes = 8 * 1024 * 1024;

export function watchRoute(server: TransferServer, { callers, feeds }: RouteContext): void {
  server.get(
    "/manage/watch",
    {
      // A HEAD request would open a stream that is never read or closed.
      exposeHeadRoute: false,
      schema: {
        tags: ["events"],
        operationId: "watch",
        summary: "Stream all changes as server-sent events",
        description:
          "Starts with a `snapshot` event, followed by `worker`, `worker-gone`, `agent`, `agent-gone`, `event` and `store` events. The data of each is JSON.",
        response: textReply(
          "text/event-stream",
          "A stream of events, until the client disconnects.",
        ),
      },
    },
    async (request, reply) => {
      const { store, sharedStore, token } = await callers.of(request);
      // Check permissions first, while an error can still be sent as an HTTP status.
      await store.read([prefixes.drains]);
      if (feeds.readers >= maxReaders) {
        throw new ControlError(
          "too-many",
          `This Transfer has reached its limit of ${maxReaders} watchers`,
        );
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
      const remove = feeds.add(token, sharedStore, {
        send: (text) => {
          if (raw.writableLength > maxUnreadBytes) raw.destroy();
          else raw.write(text);
        },
        end: () => raw.end(),
      });
      raw.on("close", remove);
      // If the client disconnected during the permission check, the close event has already fired.
      if (raw.destroyed) remove();
      raw.on("error", () => raw.destroy());
    },
  );
}
