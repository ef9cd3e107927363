// The route POST /manage/artifacts, which stores an archive for workers to name.

import { finished } from "node:stream";
import { z } from "zod";
import { ArchiveError, tooLarge } from "../../../io/archive/archive-rules.ts";
import { storeArtifact } from "../../shared/artifacts/stored-artifacts.ts";
import { artifactLimits } from "../../shared/model/artifact.ts";
import { ControlError } from "../../shared/model/control-error.ts";
import { keys } from "../../shared/model/keys.ts";
import { archiveTypes } from "../http/session.ts";
import { type RouteContext, replies, type TransferServer } from "./route-context.ts";

const replySchema = z.object({ sha256: z.string(), bytes: z.number().int() });
/** Each upload is held in memory. */
const maxUploads = 4;
/** A connection that is silent for this long is closed, so that a dead client frees its place. */
const maxSilenceMs = 300_000;

export function artifactRoute(parent: TransferServer, { callers }: RouteContext): void {
  const { maxStoredBytes } = artifactLimits;
  // A plugin of its own keeps the other routes from accepting binary bodies.
  void parent.register(async (server) => {
    server.addContentTypeParser([...archiveTypes], { parseAs: "buffer" }, (_, body, done) =>
      done(null, body),
    );
    let uploads = 0;
    // This hook runs before the body is read.
    server.addHook("onRequest", async (request, reply) => {
      // The read fails for a caller without permission, who must not take a place.
      await (await callers.of(request)).store.readKeys([keys.artifact("")]);
      if (uploads >= maxUploads) {
        const message = `Cannot store the artifact: ${maxUploads} other uploads are in progress`;
        throw new ControlError("too-many", message, { hint: "try again when they have finished" });
      }
      uploads++;
      finished(reply.raw, () => uploads--);
      // An injected request has no real socket.
      request.raw.socket.setTimeout?.(maxSilenceMs);
    });
    server.setErrorHandler((error: Error & { code?: unknown }) => {
      const isTooLarge = error.code === "FST_ERR_CTP_BODY_TOO_LARGE";
      const cause = isTooLarge ? tooLarge("packed", maxStoredBytes) : error;
      if (!(cause instanceof ArchiveError)) throw error;
      throw new ControlError("invalid", `Cannot store the artifact: ${cause.message}`, {
        ...(isTooLarge && { hint: "serve it from a URL, and set artifact.url in the worker" }),
      });
    });
    server.post(
      "/manage/artifacts",
      {
        bodyLimit: maxStoredBytes,
        schema: {
          tags: ["workers"],
          operationId: "uploadArtifact",
          summary: "Store a .tar or .tar.gz archive of a worker's code",
          description:
            "The body is the archive, with the type application/gzip, application/x-tar or application/octet-stream. Returns 201, or 200 if the store already had it. Name its `sha256` in a worker's `artifact` within 15 minutes, or it is deleted.",
          response: { ...replies(replySchema, 201), 200: replySchema },
        },
      },
      async (request, reply) => {
        const { store } = await callers.of(request);
        if (!(request.body instanceof Uint8Array)) {
          throw new ControlError("invalid", "The body is not an archive", {
            hint: "Send a .tar.gz file with the header Content-Type: application/gzip.",
          });
        }
        const { sha256, bytes, isNew } = await storeArtifact(store, request.body);
        return reply.code(isNew ? 201 : 200).send({ sha256, bytes });
      },
    );
  });
}
