// A linearizable read that waits for its read index. It holds only the call and the position of the
// encoded request, which is parsed again later. This avoids a promise, a closure and a decoded
// request for each read.

import type { StatusCode } from "../../../base/status.ts";
import type { RawUnaryCall } from "../../../rpc/grpc/types.ts";
import type { Reader } from "../../member/loop/read-rounds.ts";

/** Serves the request in message[start, end). It must not throw. */
export type ServeRead<Call> = (call: Call, message: Buffer, start: number, end: number) => void;

export class PendingRead<Call extends Pick<RawUnaryCall, "cancelled" | "fail">> implements Reader {
  readonly #serve: ServeRead<Call>;
  readonly #call: Call;
  readonly #message: Buffer;
  readonly #start: number;
  readonly #end: number;

  constructor(serve: ServeRead<Call>, call: Call, message: Buffer, start: number, end: number) {
    this.#serve = serve;
    this.#call = call;
    this.#message = message;
    this.#start = start;
    this.#end = end;
  }

  onReadable(): void {
    if (!this.#call.cancelled) this.#serve(this.#call, this.#message, this.#start, this.#end);
  }

  fail(code: StatusCode, message: string): void {
    this.#call.fail(code, message);
  }
}
