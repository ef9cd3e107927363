// Reads a call's W3C Trace Context from its metadata.

import { parseTraceParent } from "../../../base/text/trace-parent.ts";
import type { HeaderList } from "../../../rpc/http2/types.ts";

export interface TraceContext {
  /** The 16-byte trace id. */
  readonly traceId: Buffer;
  /** The 8-byte id of the caller's span. */
  readonly parentSpanId: Buffer;
  readonly sampled: boolean;
  readonly traceState: string;
}

/** A longer `tracestate` is dropped, as the standard allows. */
const maxTraceState = 512;

/** Returns the trace context, or undefined if there is no valid `traceparent` header. */
export function traceContextOf(headers: HeaderList): TraceContext | undefined {
  let parent: string | undefined;
  let traceState = "";
  for (let i = 0; i + 1 < headers.length; i += 2) {
    if (headers[i] === "traceparent") parent = headers[i + 1];
    else if (headers[i] === "tracestate") traceState = headers[i + 1] as string;
  }
  const read = parseTraceParent(parent);
  if (read === undefined) return undefined;
  return {
    traceId: Buffer.from(read.traceId, "hex"),
    parentSpanId: Buffer.from(read.spanId, "hex"),
    sampled: read.sampled,
    traceState: traceState.length > maxTraceState ? "" : traceState,
  };
}
