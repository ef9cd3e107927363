// The route that sends a signal to a worker's instances.

import { z } from "zod";
import { signalWorker } from "../control/signal-worker.ts";
import { slotSchema } from "../model/names.ts";
import { deliverySchema, signalSchema } from "../model/signals.ts";
import { namedParams, type RouteContext, replies, type TransferServer } from "./route-context.ts";

const requestSchema = z.strictObject({
  /** A name such as "SIGHUP" or "hup". */
  signal: z.string().max(16),
  /** Selects one instance. The default is all of them. */
  slot: slotSchema.optional(),
});

const replySchema = z.object({ signal: signalSchema, instances: z.array(deliverySchema) });

export function signalRoute(server: TransferServer, { callers }: RouteContext): void {
  server.post(
    "/manage/workers/:name/signal",
    {
      schema: {
        tags: ["workers"],
        operationId: "signalWorker",
        summary: "Send a signal to a worker or to one of its instances",
        description:
          "Returns when the agents have sent the signal. An instance that did not receive it has a `problem`. If no instance received it, the response is an error.",
        params: namedParams,
        body: requestSchema,
        response: replies(replySchema),
      },
    },
    async (request) => signalWorker(await callers.of(request), request.params.name, request.body),
  );
}
