// Middleware that creates OpenTelemetry spans for calls. The application's SDK exports them, and
// without an SDK the middleware has no effect. The trace context is propagated in W3C Trace Context
// headers.

import {
  type Context,
  context,
  type Span,
  SpanKind,
  SpanStatusCode,
  TraceFlags,
  type Tracer,
  trace,
} from "@opentelemetry/api";
import { errorText } from "../../base/error-text.ts";
import { Status, StatusError } from "../../base/status.ts";
import { formatTraceParent, parseTraceParent } from "../../base/text/trace-parent.ts";
import type { Call } from "../call/call.ts";
import { type Middleware, untilEnded } from "../call/middleware.ts";

/** Selects the OpenTelemetry tracer of `tracing`. */
export interface TracingOptions {
  /** The tracer that creates the spans. Default: one from the global provider. */
  readonly tracer?: Tracer;
}

const kinds = {
  client: SpanKind.CLIENT,
  server: SpanKind.SERVER,
  subscriber: SpanKind.CONSUMER,
} as const;

/**
 * Returns tracing middleware for clients, servers and subscribers. A stream's span ends with its
 * last message.
 */
export function tracing(options: TracingOptions = {}): Middleware {
  return (call, next) => {
    const tracer = options.tracer ?? trace.getTracer("portal-kv/micro");
    const parent = call.side === "client" ? context.active() : withRemoteParent(call);
    const name = call.endpoint === "" ? call.service : `${call.service}/${call.endpoint}`;
    const attributes = {
      "rpc.system": "portal-micro",
      "rpc.service": call.service,
      "rpc.method": call.endpoint,
    };
    const span = tracer.startSpan(name, { kind: kinds[call.side], attributes }, parent);
    if (call.side === "client") injectTraceContext(call, span);
    return context.with(trace.setSpan(parent, span), () =>
      untilEnded(call, next, (error) => end(span, error)),
    );
  };
}

function withRemoteParent(call: Call): Context {
  const parent = parseTraceParent(call.headers.traceparent);
  if (parent === undefined) return context.active();
  const { traceId, spanId, sampled } = parent;
  const traceFlags = sampled ? TraceFlags.SAMPLED : TraceFlags.NONE;
  return trace.setSpanContext(context.active(), { traceId, spanId, traceFlags, isRemote: true });
}

function injectTraceContext(call: Call, span: Span): void {
  const spanContext = span.spanContext();
  // Without an SDK the span is invalid, so keep the header forwarded from the current call.
  if (!trace.isSpanContextValid(spanContext)) return;
  const { traceId, spanId, traceFlags, traceState } = spanContext;
  const sampled = (traceFlags & TraceFlags.SAMPLED) !== 0;
  call.headers.traceparent = formatTraceParent({ traceId, spanId, sampled });
  const state = traceState?.serialize();
  if (state) call.headers.tracestate = state;
}

function end(span: Span, error: unknown): void {
  if (error !== undefined) {
    const message = errorText(error);
    const code = error instanceof StatusError ? error.code : Status.INTERNAL;
    span.setAttribute("rpc.grpc.status_code", code);
    span.setStatus({ code: SpanStatusCode.ERROR, message });
  }
  span.end();
}
