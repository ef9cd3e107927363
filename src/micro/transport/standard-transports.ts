// The default transports of clients and servers.

import { GrpcTransport } from "./grpc-transport.ts";
import { HttpTransport } from "./http-transport.ts";
import { TcpTransport } from "./tcp-transport.ts";
import type { Transport } from "./transport.ts";

/** Returns new instances of the default transports. Servers listen on the first one. */
export function standardTransports(): readonly [Transport, ...Transport[]] {
  return [new HttpTransport(), new GrpcTransport(), new TcpTransport()];
}
