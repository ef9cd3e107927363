// Tells the headers of every call in the words of Go's http2 package: what GODEBUG=http2debug=2 prints of etcd, and
// what people who look for a wrong :authority ask for. Secrets are left out.

import type { ServerInterceptor } from "../../../rpc/grpc/types.ts";

const secretNames: ReadonlySet<string> = new Set(["token", "authorization"]);

/** Whether the environment asks for it. */
export function asksForHeaderTrace(godebug: string | undefined): boolean {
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
