// Handler types that require a handler for every method of a service. `GrpcServer` itself accepts a partial set and
// answers the remaining methods with UNIMPLEMENTED, which would hide a forgotten handler until run time.

import { describeMethod } from "../../rpc/grpc/method-info.ts";
import type { GrpcServer } from "../../rpc/grpc/server/server.ts";
import type {
  RawStreamOpener,
  RawUnaryHandler,
  ServiceHandlers,
} from "../../rpc/grpc/server-types.ts";
import type { ServiceDefinition } from "../../rpc/grpc/types.ts";
import { failCallOnMalformedRequest } from "./failed-calls.ts";

/** Handlers of decoded messages, one for each method of `Service`. */
export type TypedHandlers<Service extends ServiceDefinition> = Required<ServiceHandlers<Service>>;

/** The handler of one method that works on encoded messages. */
export type RawHandler<Method> = Method extends {
  readonly requestStream: false;
  readonly responseStream: false;
}
  ? RawUnaryHandler
  : RawStreamOpener;

/** Handlers of encoded messages, one for each method of `Service`. */
export type RawHandlers<Service extends ServiceDefinition> = {
  readonly [Key in keyof Service["methods"]]: RawHandler<Service["methods"][Key]>;
};

/** Registers every method of a service. A unary handler that cannot decode its request fails the call as grpc-go does. */
export function addRawService<Service extends ServiceDefinition>(
  server: GrpcServer,
  service: Service,
  handlers: RawHandlers<Service>,
): void {
  for (const [key, method] of Object.entries(service.methods)) {
    const { path, kind } = describeMethod(service, method);
    if (kind === "unary")
      server.addRawUnary(path, failCallOnMalformedRequest(handlers[key] as RawUnaryHandler));
    else server.addRawStream(path, handlers[key] as RawStreamOpener, kind);
  }
}
