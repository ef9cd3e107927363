// Parses and formats the `traceparent` header of W3C Trace Context, which identifies a call's trace
// and parent span.

export interface TraceParent {
  /** 32 hexadecimal digits. */
  readonly traceId: string;
  /** 16 hexadecimal digits. */
  readonly spanId: string;
  readonly sampled: boolean;
}

const headerPattern = /^([0-9a-f]{2})-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})(-.*)?$/;

/** Returns undefined if the header is missing or invalid. */
export function parseTraceParent(text: string | undefined): TraceParent | undefined {
  const parts = text === undefined ? null : headerPattern.exec(text);
  if (parts === null) return undefined;
  const [, version = "", traceId = "", spanId = "", flags = "", more] = parts;
  const isValid =
    version !== "ff" &&
    (version !== "00" || more === undefined) &&
    /[^0]/.test(traceId) &&
    /[^0]/.test(spanId);
  if (!isValid) return undefined;
  return { traceId, spanId, sampled: (Number.parseInt(flags, 16) & 1) === 1 };
}

export function formatTraceParent({ traceId, spanId, sampled }: TraceParent): string {
  return `00-${traceId}-${spanId}-${sampled ? "01" : "00"}`;
}
