// Which headers of a request go on to the service. Browsers send some that are for the gateway alone, and some that not every
// transport can carry: they stay behind, and do not fail the call.

import { type Middleware, runThrough } from "../call/middleware.ts";
import { canTravel, maxHeadersBytes } from "../transport/calls/call-head.ts";
import type { Headers } from "../transport/transport.ts";

/** What belongs to the connection is left out by the transport already. */
const forGateway: ReadonlySet<string> = new Set(["cookie", "proxy-authorization"]);

/** `middleware` sees all headers that came, the service only those that can travel, and what `middleware` has set. */
export function handingOn(middleware: readonly Middleware[]): Middleware {
  return (call, next) => {
    const received = { ...call.headers };
    return runThrough(middleware, call, () => {
      leaveBehind(call.headers, received);
      return next();
    });
  };
}

function leaveBehind(headers: Record<string, string>, received: Headers): void {
  for (const [name, value] of Object.entries(received)) {
    const isFit = canTravel(name, value) && !forGateway.has(name);
    if (!isFit && headers[name] === value) delete headers[name];
  }
  const sizeOf = (name: string) => name.length + (headers[name]?.length ?? 0);
  let bytes = 0;
  for (const name in headers) bytes += sizeOf(name);
  if (bytes <= maxHeadersBytes) return;
  // The longest first: so the fewest are missing.
  for (const name of Object.keys(headers).sort((a, b) => sizeOf(b) - sizeOf(a))) {
    if (bytes <= maxHeadersBytes) return;
    if (headers[name] !== received[name]) continue;
    bytes -= sizeOf(name);
    delete headers[name];
  }
}
