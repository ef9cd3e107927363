// Serves requests that arrive through the store. A response is written in chunks on the reader's
// lease, with at most four unread chunks at a time. Responses are streamed, not buffered.

import { gzipSync } from "node:zlib";
import type { z } from "zod";
import { AutoResetEvent } from "../../../base/async/wakeup.ts";
import { LiveView } from "../../../client/watch/live-view.ts";
import type { AgentRequest } from "../../shared/model/agent-requests.ts";
import { gzipSuffix, keys, prefixes } from "../../shared/model/keys.ts";
import { recordOf } from "../../shared/store/record.ts";
import type { Change, Entry, KeyChange, StoreDependencies } from "../../shared/store/store.ts";

export interface Chunk {
  /** Between 1 byte and 64 KiB. */
  readonly bytes: Uint8Array;
  /**
   * Log position after this chunk. It is saved in the request, so that a restarted agent can
   * resume.
   */
  readonly position?: number | undefined;
}

type Chunks = AsyncIterable<Chunk> | Iterable<Chunk>;

export interface RequestServerOptions<Request> {
  readonly prefix: string;
  readonly schema: z.ZodType<Request>;
  /** Produces the response. `signal` aborts when the reader has gone. */
  readonly respond: (request: Request, signal: AbortSignal) => Chunks;
}

const maxUnread = 4;
const maxReaders = 64;
const minGzipBytes = 512;

export class RequestServer<Request extends AgentRequest> {
  readonly #options: RequestServerOptions<Request>;
  readonly #dependencies: StoreDependencies;
  readonly #view: LiveView;
  readonly #readers = new Map<string, AbortController>();
  /**
   * Keys of the existing requests that were already seen. Later puts to these keys are this agent's
   * own position updates.
   */
  readonly #seen = new Set<string>();

  constructor(options: RequestServerOptions<Request>, dependencies: StoreDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    const onChange = (changes: readonly KeyChange[]): void => {
      for (const { type, entry } of changes) {
        if (type === "put") {
          if (!this.#seen.has(entry.key)) void this.#serve(entry);
          this.#seen.add(entry.key);
        } else {
          this.#readers.get(entry.key)?.abort();
          this.#seen.delete(entry.key);
        }
      }
    };
    this.#view = new LiveView({ prefixes: [options.prefix], onChange }, dependencies);
  }

  async close(): Promise<void> {
    for (const reader of this.#readers.values()) reader.abort();
    await this.#view.close();
  }

  async #serve(entry: Entry): Promise<void> {
    const request = recordOf(this.#options.schema, entry);
    if (request === undefined || !/^[0-9a-f]{1,16}$/i.test(request.lease)) return;
    const abort = new AbortController();
    const { key } = entry;
    const isTooMany = this.#readers.size >= maxReaders;
    this.#readers.set(key, abort);
    try {
      const chunks = isTooMany
        ? [
            {
              bytes: Buffer.from(
                `This agent is already serving ${maxReaders} readers. Try again later.\n`,
              ),
            },
          ]
        : this.#options.respond(request, abort.signal);
      await write(entry, request, chunks, abort.signal, this.#dependencies);
    } catch (error) {
      // Usually the reader has gone, and its lease has ended.
      if (!abort.signal.aborted)
        this.#dependencies.log.debug("cannot respond to a request", { error });
    } finally {
      if (this.#readers.get(key) === abort) this.#readers.delete(key);
    }
  }
}

async function write(
  entry: Entry,
  request: AgentRequest,
  chunks: Chunks,
  signal: AbortSignal,
  dependencies: StoreDependencies,
): Promise<void> {
  const { key, createRevision } = entry;
  const id = key.slice(key.lastIndexOf("/") + 1);
  const lease = BigInt(`0x${request.lease}`);
  let next = 0;
  const put = async ({ bytes, position }: Chunk): Promise<number> => {
    const isCompressed = request.gzip === true && bytes.length >= minGzipBytes;
    const chunk = keys.logChunk(id, next++) + (isCompressed ? gzipSuffix : "");
    const changes: Change[] = [
      { put: chunk, value: isCompressed ? gzipSync(bytes) : bytes, lease },
    ];
    if (position !== undefined)
      changes.push({ put: key, value: JSON.stringify({ ...request, position }), lease });
    const { committed, revision } = await dependencies.store.commit(
      [{ key, createRevision }],
      changes,
    );
    if (!committed) throw new Error("the request was deleted");
    return revision;
  };
  const wakeup = new AutoResetEvent(dependencies.clock, signal);
  const prefix = `${prefixes.logChunks}${id}/`;
  const unread = new LiveView({ prefixes: [prefix], onChange: () => wakeup.set() }, dependencies);
  try {
    await unread.ready;
    for await (const part of chunks) {
      // After `close`, the next agent resumes from the saved position and sends this chunk itself.
      if (signal.aborted) return;
      // Wait until the view contains the new chunk, so that it is counted as unread.
      await unread.reaches(await put(part));
      while (unread.under(prefix).size >= maxUnread && !signal.aborted) await wakeup.wait();
      if (signal.aborted) return;
    }
    if (!signal.aborted) await put({ bytes: new Uint8Array(0) });
  } finally {
    await unread.close();
  }
}
