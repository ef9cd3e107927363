// Streams exports and snapshots to the browser, which saves them without holding them in memory.
//
// A failure before the first chunk is an ordinary error response. A later failure resets the
// connection, so that the browser reports a failed download instead of keeping a truncated file.

import { Readable } from "node:stream";
import type { FastifyReply, FastifyRequest } from "fastify";
import { rejectCrossSiteChange } from "../../scheduler/transfer/http/session.ts";
import { RequestError } from "./request-error.ts";

const maxDownloads = 4;
/** A download that makes no progress for this long is aborted, because it holds a snapshot open. */
const idleTimeoutMs = 120_000;

export interface DownloadHead {
  /** The file name, which must need no quoting. */
  readonly name: string;
  readonly type: string;
  readonly bytes?: number;
}

export class Downloads {
  #active = 0;

  /** Throws a RequestError if a download cannot start now. */
  check({ headers }: FastifyRequest): void {
    // Another site cannot read the file, but it could keep the store busy producing it.
    const refusal = rejectCrossSiteChange({ method: "POST", headers });
    if (refusal) {
      const message = "Another site may not start a download.";
      throw new RequestError(refusal.status, { ...refusal, message });
    }
    if (this.#active < maxDownloads) return;
    throw new RequestError(503, {
      code: "too-many",
      message: `This server is already sending ${maxDownloads} exports or snapshots.`,
      hint: "Try again when one of them has finished.",
    });
  }

  /** Sends the chunks that `open` yields. Its signal aborts when the response is closed. */
  async send<Chunk extends { readonly bytes: Uint8Array }>(
    reply: FastifyReply,
    open: (signal: AbortSignal) => AsyncGenerator<Chunk, void>,
    headOf: (first: Chunk) => DownloadHead,
  ): Promise<FastifyReply> {
    this.check(reply.request);
    // The client may have left while it was being authenticated, and "close" is not emitted again.
    if (reply.raw.destroyed) return reply;
    const controller = new AbortController();
    const chunks = open(controller.signal);
    this.#active++;
    reply.raw.once("close", () => {
      this.#active--;
      controller.abort();
    });
    const { value: first } = await chunks.next();
    if (!first) throw new Error("the store sent no data");
    async function* body(head: Chunk) {
      const idle = setTimeout(() => reply.raw.destroy(), idleTimeoutMs).unref();
      try {
        yield head.bytes;
        for await (const { bytes } of chunks) {
          idle.refresh();
          yield bytes;
        }
      } finally {
        clearTimeout(idle);
      }
    }
    const { name, type, bytes } = headOf(first);
    reply.header("content-disposition", `attachment; filename="${name}"`);
    if (bytes !== undefined) reply.header("content-length", bytes);
    reply.header("cache-control", "no-store").header("x-accel-buffering", "no");
    return reply.type(type).send(Readable.from(body(first), { objectMode: false }));
  }
}
