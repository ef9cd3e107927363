// Makes the writes of a connection enter the log in the order of their arrival, as the member announces
// to its clients. A handler normally proposes at once, but a large transaction is first checked in
// slices. The later writes of its connection wait here meanwhile. They are bounded as calls in flight.

import { ServerCallBase } from "../../../rpc/grpc/server/server-call.ts";
import type {
  RawUnaryCall,
  RawUnaryHandler,
  ServerInterceptor,
} from "../../../rpc/grpc/server-types.ts";
import type { MethodInfo } from "../../../rpc/grpc/types.ts";
import { failCallOnThrow } from "../failed-calls.ts";

const orderedPaths = /^\/etcdserverpb\.(KV\/(Put|DeleteRange|Txn)|Lease\/LeaseRevoke)$/;

/** This must be the innermost interceptor. */
export class WriteOrder implements ServerInterceptor {
  /** The waiting writes of each connection that is held. */
  readonly #held = new Map<unknown, Map<RawUnaryCall, () => void>>();

  readonly wrapUnary = (method: MethodInfo, handler: RawUnaryHandler): RawUnaryHandler => {
    if (!orderedPaths.test(method.path)) return handler;
    const serveLater = failCallOnThrow(handler);
    return (call, message, start, end) => {
      const waiting = this.#held.size > 0 && this.#held.get(connectionOf(call));
      if (!waiting) return handler(call, message, start, end);
      waiting.set(call, () => serveLater(call, message, start, end));
      call.onCancel = () => void waiting.delete(call);
    };
  };

  /** Makes the later writes of the call's connection wait until `release`. */
  hold(call: RawUnaryCall): void {
    const connection = connectionOf(call);
    if (!this.#held.has(connection)) this.#held.set(connection, new Map());
  }

  /** Serves the waiting writes, until one of them holds the connection again. */
  release(call: RawUnaryCall): void {
    const connection = connectionOf(call);
    const waiting = this.#held.get(connection);
    if (!waiting) return;
    this.#held.delete(connection);
    for (const [next, serve] of waiting) {
      waiting.delete(next);
      serve();
      if (this.#held.has(connection)) return void this.#held.set(connection, waiting);
    }
  }
}

function connectionOf(call: RawUnaryCall): unknown {
  return call instanceof ServerCallBase ? call.stream.session : call;
}
