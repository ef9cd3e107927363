// The contract of the debug service, which exposes an instance's statistics, recent calls and log.
// It is not registered, so callers specify the instance's address.

import { z } from "zod";
import { defineService } from "../contract/contract.ts";

const stats = z.object({
  upSeconds: z.number(),
  memoryBytes: z.number(),
  heapBytes: z.number(),
  cpuSeconds: z.number(),
  threads: z.number().optional(),
  gcSeconds: z.number(),
  requests: z.number(),
  errors: z.number(),
  running: z.number(),
}) satisfies z.ZodType<DebugStats>;

const span = z.object({
  name: z.string(),
  startedAt: z.string(),
  durationMs: z.number(),
  code: z.string(),
  peer: z.string(),
  account: z.string().optional(),
  traceId: z.string().optional(),
  parentId: z.string().optional(),
}) satisfies z.ZodType<DebugSpan>;

const count = z.int().min(0).max(10_000).default(100);

/** The resource usage and call counts of one process. */
export type DebugStats = {
  /** Time since the process started. */
  upSeconds: number;
  /** Resident memory of the whole process. */
  memoryBytes: number;
  /** The part of the JavaScript heap that is in use. */
  heapBytes: number;
  /** CPU time that the process has used. */
  cpuSeconds: number;
  /** Number of threads, if the operating system reports it. */
  threads?: number | undefined;
  /** Time spent in garbage collection. */
  gcSeconds: number;
  /** Number of completed calls and messages. */
  requests: number;
  /** Number of calls and messages that failed. */
  errors: number;
  /** Number of calls and messages in flight. */
  running: number;
};

/** The record of one finished call or handled message. */
export type DebugSpan = {
  /** The endpoint, such as "greeter/hello", or the topic. */
  name: string;
  /** When the call began, in ISO 8601 format. */
  startedAt: string;
  /** The time from the start to the end of the call. */
  durationMs: number;
  /** The status name, such as "OK" or "NOT_FOUND". */
  code: string;
  /** The caller's address. */
  peer: string;
  /** The caller's account id, if the call was authenticated. */
  account?: string | undefined;
  /** The trace id from the caller's `traceparent` header. */
  traceId?: string | undefined;
  /** The id of the caller's span, from the same header. */
  parentId?: string | undefined;
};

/**
 * The contract of the debug service, which exposes an instance's statistics, calls and log. Its
 * endpoint `stats` returns `DebugStats`, `trace` takes `{ count }` and returns a list of
 * `DebugSpan`, and `log` takes a `LogRequest` and streams lines. `count` defaults to 100 and is at
 * most 10,000.
 */
export const debugContract = defineService("debug", {
  stats: { response: stats, idempotent: true },
  /** Returns the last `count` calls, oldest first. */
  trace: { request: z.object({ count }), response: z.array(span), idempotent: true },
  /**
   * Streams the last `count` log lines that are at most `sinceMs` old. With `follow`, it also
   * streams new lines.
   */
  log: {
    request: z.object({
      count,
      sinceMs: z.number().min(0).optional(),
      follow: z.boolean().default(false),
    }),
    response: z.string(),
    stream: "response",
  },
});

/** Selects the lines that `Debug.readLog` yields. */
export type LogRequest = {
  /** Maximum number of past lines, counted from the newest. */
  readonly count: number;
  /** Omits the lines that are older than this many milliseconds. Default: no limit. */
  readonly sinceMs?: number | undefined;
  /** Whether to continue with new lines after the past ones. */
  readonly follow: boolean;
};
