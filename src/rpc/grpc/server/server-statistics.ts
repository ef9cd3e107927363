// A server's statistics as plain objects, for status pages, logs and metrics. They are derived from
// counters that the server keeps anyway, so they add no cost to calls. Counters never decrease.

import type { ConnectionStatistics } from "../connection-statistics.ts";
import type { MethodKind } from "../types.ts";
import type { RegisteredMethod } from "./method-table.ts";

/** The numbers of calls by outcome. They never decrease. */
export interface CallCounts {
  /** Number of calls so far, including those in flight. */
  readonly started: number;
  /** Number of calls that ended with OK. */
  readonly succeeded: number;
  /** Number of calls that ended with any other status, including cancelled calls. */
  readonly failed: number;
}

/** The calls and traffic of one method of a server. */
export interface MethodStatistics extends CallCounts {
  /** The method's path, in the form "/package.Service/Method". */
  readonly path: string;
  /** Whether the requests, the responses, both or neither are streamed. */
  readonly kind: MethodKind;
  /**
   * Number of finished calls, indexed by status code. For example, `byStatus[5]` counts NOT_FOUND.
   */
  readonly byStatus: readonly number[];
  /** Number of request messages of all calls. */
  readonly messagesReceived: number;
  /** Number of response messages of all calls. */
  readonly messagesSent: number;
  /** Total size of the request messages, excluding their 5-byte prefixes. */
  readonly bytesReceived: number;
  /** Total size of the response messages. */
  readonly bytesSent: number;
}

/** The result of `GrpcServer.statistics`. */
export interface ServerStatistics {
  /** Totals over all methods. */
  readonly calls: CallCounts;
  /** One entry for each registered method. */
  readonly methods: readonly MethodStatistics[];
  /** The bound addresses, such as "127.0.0.1:50051". */
  readonly addresses: readonly string[];
  /** The HTTP/2 connections that are open now. */
  readonly connections: readonly ConnectionStatistics[];
}

export function methodStatistics(method: RegisteredMethod): MethodStatistics {
  const { path, kind, stats } = method;
  const { handled, ...counts } = stats;
  const ended = handled.reduce((sum, count) => sum + count, 0);
  const succeeded = handled[0] ?? 0;
  return { path, kind, ...counts, succeeded, failed: ended - succeeded, byStatus: [...handled] };
}

export function sumOf(methods: readonly CallCounts[]): CallCounts {
  const sum = { started: 0, succeeded: 0, failed: 0 };
  for (const { started, succeeded, failed } of methods) {
    sum.started += started;
    sum.succeeded += succeeded;
    sum.failed += failed;
  }
  return sum;
}
