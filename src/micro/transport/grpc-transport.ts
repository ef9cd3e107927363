// The standard gRPC transport. Any gRPC client can call a service at /service/endpoint, and this
// transport can call any gRPC server. Headers map to gRPC metadata.

import { wasNotExecuted } from "./calls/call-error.ts";
import { GrpcConnection } from "./grpc/grpc-connection.ts";
import { GrpcListener } from "./grpc/grpc-listener.ts";
import type {
  CallHandler,
  Connection,
  DialOptions,
  ListenOptions,
  Transport,
  TransportListener,
} from "./transport.ts";

/** A transport that uses standard gRPC, so it works with any gRPC client or server. */
export class GrpcTransport implements Transport {
  readonly name = "grpc";

  dial(address: string, options: DialOptions = {}): Connection {
    return new GrpcConnection(address, options);
  }

  async listen(
    address: string,
    handler: CallHandler,
    options: ListenOptions = {},
  ): Promise<TransportListener> {
    const listener = new GrpcListener(handler, options);
    await listener.open(address, options);
    return listener;
  }

  wasNotExecuted(error: unknown): boolean {
    return wasNotExecuted(error);
  }
}
