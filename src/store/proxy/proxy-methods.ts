// Registers the gRPC proxy's methods as the `proxy` column of the RPC method table prescribes.

import { unreachable } from "../../base/assert.ts";
import { kindOf } from "../../rpc/grpc/method-info.ts";
import type { GrpcServer } from "../../rpc/grpc/server/server.ts";
import type { RawStreamOpener, RawUnaryHandler } from "../../rpc/grpc/server-types.ts";
import { methodRows } from "../../wire/generated/json-tables.ts";
import { type RpcMethod, type RulesOf, rulesOf } from "../api/rpc-methods.ts";
import type { RawHandler } from "../api/service-handlers.ts";
import { type RelayOptions, StreamRelay, unaryRelay } from "./relay.ts";
import type { Upstream } from "./upstream.ts";

/** One handler for each method whose row says `proxy: "custom"`, by path. */
export type CustomProxyHandlers = {
  readonly [Method in RpcMethod as RulesOf<Method["path"]>["proxy"] extends "custom"
    ? Method["path"]
    : never]: RawHandler<Method>;
};

export function registerProxyMethods(
  server: GrpcServer,
  upstream: Upstream,
  hasNamespace: boolean,
  custom: CustomProxyHandlers,
): void {
  for (const [path, , , requestStream, responseStream] of methodRows) {
    const kind = kindOf({ requestStream, responseStream });
    const add = (handler: RawUnaryHandler | RawStreamOpener) => {
      if (kind === "unary") server.addRawUnary(path, handler as RawUnaryHandler);
      else server.addRawStream(path, handler as RawStreamOpener, kind);
    };
    const relay = (options?: RelayOptions) => {
      if (kind === "unary") server.addRawUnary(path, unaryRelay(upstream, path, options));
      else server.addRawStream(path, (call) => new StreamRelay(call, upstream, path), kind);
    };
    const { proxy } = rulesOf(path);
    switch (proxy) {
      case "relay":
        relay();
        break;
      case "relayRead":
        relay({ isRead: true });
        break;
      case "relayWhenReady":
        relay({ waitForReady: true });
        break;
      case "relayUnlessNamespaced":
        if (!hasNamespace) relay();
        break;
      case "custom":
        add(custom[path as keyof CustomProxyHandlers]);
        break;
      case "none":
        break;
      default:
        unreachable(proxy);
    }
  }
}
