// The contract of the debug service, which exposes an instance's statistics, recent calls and log.
// It is not registered, so callers specify the instance's address.

import { z } from "zod";
import { defineService } from "../contract/contract.ts";

const stats = z.object({
  upSeconds: z.number(),
  /** Resident memory of the whole process. */
  memoryBytes: z.number(),
  heapBytes: z.number(),
  cpuSeconds: z.number(),
  /** Number of threads, if the operating system reports it. */
  threads: z.number().optional(),
  /** Time spent in garbage collection. */
  gcSeconds: z.number(),
  /** Number of completed calls and messages. `errors` counts the ones that failed. */
  requests: z.number(),
  errors: z.number(),
  running: z.number(),
});

const span = z.object({
  /** The endpoint, such as "greeter/hello", or the topic. */
  name: z.string(),
  startedAt: z.string(),
  durationMs: z.number(),
  /** The status name, such as "OK" or "NOT_FOUND". */
  code: z.string(),
  peer: z.string(),
  /** The caller's account id, if the call was authenticated. */
  account: z.string().optional(),
  /** The trace id from the caller's `traceparent` header. */
  traceId: z.string().optional(),
  parentId: z.string().optional(),
});

const count = z.int().min(0).max(10_000).default(100);

export type DebugStats = z.output<typeof stats>;
export type DebugSpan = z.output<typeof span>;

/** The contract of the debug service, which exposes an instance's statistics, calls and log. */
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

export type LogRequest = {
  readonly count: number;
  readonly sinceMs?: number | undefined;
  readonly follow: boolean;
};
