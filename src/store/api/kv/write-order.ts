// Makes the writes of a connection enter the log in the order of their arrival, as the member announces
// to its clients. A write is normally proposed at once, but a new token is first verified, and a large
// transaction is first checked in slices. The later writes of its connection wait here meanwhile. They are
// bounded as calls in flight.

import { ServerCallBase } from "../../../rpc/grpc/server/server-call.ts";
import type {
  RawUnaryCall,
  RawUnaryHandler,
  ServerInterceptor,
} from "../../../rpc/grpc/server-types.ts";
import type { MethodInfo } from "../../../rpc/grpc/types.ts";
import { failWith } from "../failed-calls.ts";
import { rulesOf } from "../rpc-methods.ts";

/** A write that only waits for earlier ones is the function that serves it. */
type Turn = "held" | "running" | (() => void);

/** This must be the innermost interceptor. */
export class WriteOrder implements ServerInterceptor {
  /** The writes of each connection that has a held one, in the order of their arrival. */
  readonly #queues = new Map<unknown, Map<RawUnaryCall, Turn>>();

  readonly wrapUnary = (method: MethodInfo, handler: RawUnaryHandler): RawUnaryHandler => {
    if (!rulesOf(method.path).isOrdered) return handler;
    return (call, message, start, end) => {
      const queue = this.#queues.size > 0 && this.#queues.get(connectionOf(call));
      if (!queue) return handler(call, message, start, end);
      queue.set(call, () => handler(call, message, start, end));
      call.onCancel = () => void queue.delete(call);
    };
  };

  /** Makes the later writes of a write's connection wait until `release`. Returns false for other calls. */
  hold(call: RawUnaryCall): boolean {
    if (!rulesOf(call.method.path).isOrdered) return false;
    const connection = connectionOf(call);
    const queue = this.#queues.get(connection) ?? new Map<RawUnaryCall, Turn>();
    this.#queues.set(connection, queue.set(call, "held"));
    return true;
  }

  /**
   * Ends a hold, and serves the waiting writes up to the next held one. The call is among them if it has
   * reached this interceptor during the hold.
   */
  release(call: RawUnaryCall): void {
    const connection = connectionOf(call);
    const queue = this.#queues.get(connection);
    if (!queue) return;
    if (queue.get(call) === "held") queue.delete(call);
    for (const [next, turn] of queue) {
      if (typeof turn === "string") return;
      queue.set(next, "running");
      next.onCancel = undefined;
      try {
        turn();
      } catch (error) {
        failWith(next, error);
      }
      if (queue.get(next) === "held") return;
      queue.delete(next);
    }
    this.#queues.delete(connection);
  }
}

function connectionOf(call: RawUnaryCall): unknown {
  return call instanceof ServerCallBase ? call.stream.session : call;
}
