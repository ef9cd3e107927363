// Prints the headers of every call in the format that etcd prints under GODEBUG=http2debug=2.
// Operators use this to diagnose a wrong `:authority`. Tokens are masked.

import type { ServerInterceptor } from "../../../rpc/grpc/server-types.ts";

const secretNames: ReadonlySet<string> = new Set(["token", "authorization"]);

/** Returns whether this value of GODEBUG enables the trace. */
export function isHeaderTraceEnabled(godebug: string | undefined): boolean {
  return /(^|,)http2debug=[12](,|$)/.test(godebug ?? "");
}

export function headerTrace(write: (line: string) => void): ServerInterceptor {
  return {
    begin({ headers }) {
      for (let at = 0; at + 1 < headers.length; at += 2) {
        const name = headers[at] as string;
        const value = secretNames.has(name) ? "..." : (headers[at + 1] as string);
        const field = `${JSON.stringify(name)} = ${JSON.stringify(value)}`;
        write(`http2: decoded hpack field header field ${field}\n`);
      }
      return undefined;
    },
  };
}
