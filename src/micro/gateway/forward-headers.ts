// Selects the request headers that the gateway forwards. Browsers send headers that are meant only
// for the gateway, or that some transports cannot carry. These are dropped instead of failing the
// call.

import { type Middleware, runMiddleware } from "../call/middleware.ts";
import { isPortableHeader, maxHeadersBytes } from "../transport/calls/call-head.ts";
import type { Headers } from "../transport/transport.ts";

/** Headers meant only for the gateway. The transport has already removed hop-by-hop headers. */
const gatewayOnlyHeaders: ReadonlySet<string> = new Set(["cookie", "proxy-authorization"]);

/**
 * Runs `middleware` with all received headers, then drops those that cannot be forwarded. Headers
 * that `middleware` set are kept.
 */
export function forwardHeaders(middleware: readonly Middleware[]): Middleware {
  return (call, next) => {
    const received = { ...call.headers };
    return runMiddleware(middleware, call, () => {
      dropUnforwardable(call.headers, received);
      return next();
    });
  };
}

function dropUnforwardable(headers: Record<string, string>, received: Headers): void {
  for (const [name, value] of Object.entries(received)) {
    const isForwardable = isPortableHeader(name, value) && !gatewayOnlyHeaders.has(name);
    if (!isForwardable && headers[name] === value) delete headers[name];
  }
  const sizeOf = (name: string) => name.length + (headers[name]?.length ?? 0);
  let bytes = 0;
  for (const name in headers) bytes += sizeOf(name);
  if (bytes <= maxHeadersBytes) return;
  // Drop the longest headers first, to lose as few as possible.
  for (const name of Object.keys(headers).sort((a, b) => sizeOf(b) - sizeOf(a))) {
    if (bytes <= maxHeadersBytes) return;
    if (headers[name] !== received[name]) continue;
    bytes -= sizeOf(name);
    delete headers[name];
  }
}
