// Where a call stands in its trace: read from the metadata that W3C Trace Context names, or begun here.

import { parseTraceParent } from "../../../base/text/trace-parent.ts";
import type { HeaderList } from "../../../rpc/http2/types.ts";

export interface TraceContext {
  /** 16 bytes. */
  readonly traceId: Buffer;
  /** 8 bytes: who called. */
  readonly parentSpanId: Buffer;
  readonly sampled: boolean;
  readonly traceState: string;
}

/** Longer ones are dropped, as the standard allows. */
const maxTraceState = 512;

/** Undefined without a `traceparent` that can be read. */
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
