// The RangeStream RPC, which sends a range as a series of chunks. The first chunk is small, and
// later ones approach the maximum request size. All chunks read the revision that was current at
// the start, and the last one carries the header.

import { Wakeup } from "../../../base/async/wakeup.ts";
import { RangeCopier } from "../../../base/range-copier.ts";
import { Status, StatusError } from "../../../base/status.ts";
import type { RawStreamCall, RawStreamHandler } from "../../../rpc/grpc/server-types.ts";
import { decodeRequest } from "../../../wire/decode-request.ts";
import { toStatusError } from "../../../wire/errors.ts";
import { RangeRequest } from "../../../wire/generated/rpc.ts";
import {
  bytesFieldSize,
  type HeaderEncoder,
  ReplyWriter,
  rangeBodySize,
  writeRangeBody,
} from "../../../wire/reply-writer.ts";
import { rangeErrorOf, rangeOptionsOf } from "../../member/apply/range-options.ts";
import type { Replica } from "../../member/replica/replica.ts";
import type { RangeScan } from "../../mvcc/range/range-scan.ts";
import type { CallerSource } from "../auth/callers.ts";
import type { FairTaskQueue } from "../limits/fair-task-queue.ts";
import { checkRange } from "./txn-check.ts";

const firstChunkKeys = 10;

export interface RangeStreamDependencies {
  readonly replica: Replica;
  readonly header: HeaderEncoder;
  readonly callers: CallerSource;
  /** Target size of a chunk. */
  readonly chunkBytes: number;
  readonly turns: FairTaskQueue;
}

export class RangeStream implements RawStreamHandler {
  readonly #call: RawStreamCall;
  readonly #dependencies: RangeStreamDependencies;
  readonly #writer = new ReplyWriter();
  /** The encoded `kvs` fields of the chunk being collected are in `#parts`, followed by `#fields`. */
  readonly #parts: Uint8Array[] = [];
  readonly #fields = new ReplyWriter();
  #copier = new RangeCopier();
  #keys = 0;
  #bytes = 0;
  #chunkKeys = firstChunkKeys;
  #isFull = false;
  #request: RangeRequest | undefined;
  readonly #wakeup = new Wakeup();
  #cancelled = false;

  constructor(call: RawStreamCall, dependencies: RangeStreamDependencies) {
    this.#call = call;
    this.#dependencies = dependencies;
  }

  onMessage(message: Buffer, start: number, end: number): void {
    try {
      this.#request = decodeRequest(RangeRequest, message, start, end);
    } catch (error) {
      this.#call.end(Status.INTERNAL, `grpc: error unmarshalling request: ${String(error)}`);
    }
  }

  onHalfClose(): void {
    if (!this.#request) return;
    this.#runPermitted(this.#request).then(
      () => this.#call.end(Status.OK, ""),
      (error: unknown) => {
        if (error instanceof StatusError) this.#call.end(error.code, error.message);
        else this.#call.end(Status.INTERNAL, "internal error");
      },
    );
  }

  onCancel(): void {
    this.#cancelled = true;
    this.#wakeup.wake();
  }

  onDrain(): void {
    this.#isFull = false;
    this.#wakeup.wake();
  }

  async #runPermitted(request: RangeRequest): Promise<void> {
    checkRequest(request);
    if (!request.serializable) await this.#dependencies.replica.readIndexAsync();
    const { auth } = this.#dependencies.replica;
    const caller = this.#dependencies.callers.stream(this.#call);
    await this.#run(request, () => {
      const refusal = auth.checkRange(caller.requireUser(), request.key, request.rangeEnd);
      if (refusal) throw toStatusError(refusal);
    });
  }

  /** Calls `authorize` before each step, because permissions can change between two steps. */
  async #run(request: RangeRequest, authorize: () => void): Promise<void> {
    authorize();
    const { store } = this.#dependencies.replica;
    const revision = store.currentRevision;
    const scan = store.scan(rangeOptionsOf(request));
    if ("error" in scan) throw toStatusError(rangeErrorOf(scan));
    const steps = scan.read((source, start, end) => this.#add(source, start, end));
    for (let step = steps.next(); !this.#cancelled; step = steps.next()) {
      if (step.value) throw toStatusError(rangeErrorOf(step.value));
      if (step.done) return this.#sendLast(revision, scan);
      const load = store.prefetcher.takePending();
      // A stream that waits must not keep its last source alive, which may be a whole value batch.
      this.#copier = new RangeCopier();
      if (this.#isFull) await this.#wakeup.wait();
      await new Promise<void>((resolve) => this.#dependencies.turns.addAfter(load, resolve));
      authorize();
    }
  }

  /**
   * Adds a KeyValue. A full chunk is sent only when the next key arrives, because the last chunk
   * must carry the header.
   */
  #add(source: Buffer, start: number, end: number): void {
    if (this.#keys === this.#chunkKeys || this.#bytes > 4 * this.#dependencies.chunkBytes) {
      this.#send(this.#bytes, () => this.#moveFields());
      this.#chunkKeys = this.#nextChunkKeys();
      this.#keys = this.#bytes = 0;
    }
    const fields = this.#fields;
    const size = bytesFieldSize(end - start);
    if (fields.end + size > fields.buffer.length)
      this.#parts.push(fields.continueInNewBuffer(size));
    fields.byte(0x12);
    fields.varint(end - start);
    fields.end = this.#copier.copy(source, start, end, fields.buffer, fields.end);
    this.#keys++;
    this.#bytes += size;
  }

  /** Moves the collected fields into the message that is being written. */
  #moveFields(): void {
    for (const part of this.#parts.splice(0)) this.#writer.raw(part);
    this.#writer.raw(this.#fields.buffer.subarray(0, this.#fields.end));
    this.#fields.end = 0;
  }

  #sendLast(revision: number, { more, count }: RangeScan): void {
    const term = this.#dependencies.replica.raftTerm;
    const tail = { kvs: [], more, count };
    this.#send(
      this.#dependencies.header.size(revision, term) + this.#bytes + rangeBodySize(tail),
      () => {
        this.#dependencies.header.write(this.#writer, revision, term);
        this.#moveFields();
        writeRangeBody(this.#writer, tail);
      },
    );
  }

  /** Sends one RangeStreamResponse, whose field 1 is a RangeResponse. */
  #send(sizeBytes: number, write: () => void): void {
    const writer = this.#writer;
    writer.begin(bytesFieldSize(sizeBytes));
    writer.byte(0x0a);
    writer.varint(sizeBytes);
    write();
    this.#isFull = !this.#call.write(writer.buffer, writer.start, writer.end);
  }

  /**
   * Returns the key count for the next chunk, doubling or halving it to approach the target size.
   */
  #nextChunkKeys(): number {
    const { chunkBytes } = this.#dependencies;
    const keys = this.#keys;
    if (this.#bytes < chunkBytes / 2) return keys * 2;
    return this.#bytes > chunkBytes * 2 ? Math.max(1, Math.floor(keys / 2)) : keys;
  }
}

function checkRequest(request: RangeRequest): void {
  const error = checkRange(request.key.length, request.sortOrder, request.sortTarget);
  if (error) throw toStatusError(error);
  const isByKeyAscending = request.sortTarget === 0 && request.sortOrder === 1;
  if (request.sortOrder !== 0 && !isByKeyAscending) {
    throw new StatusError(Status.UNIMPLEMENTED, "RangeStream does not support custom sort orders");
  }
  if (
    request.minModRevision !== 0 ||
    request.maxModRevision !== 0 ||
    request.minCreateRevision !== 0 ||
    request.maxCreateRevision !== 0
  ) {
    throw new StatusError(Status.UNIMPLEMENTED, "RangeStream does not support revision filters");
  }
}
