// The gateway's paths. They are part of etcd's interface: each leads to one gRPC method, some methods have two.

import { type MethodRow, methodRows } from "../../../wire/generated/json-tables.ts";
import { rpcMethods } from "../rpc-methods.ts";
import { type MessageTable, messageTable } from "./message-table.ts";

export interface Route {
  /** "/package.Service/Method". */
  readonly method: string;
  readonly request: MessageTable;
  readonly response: MessageTable;
  /** Takes any number of requests. */
  readonly streamsIn: boolean;
  /** Answers with any number of lines. */
  readonly streamsOut: boolean;
}

/** By path. */
export const routes: ReadonlyMap<string, Route> = new Map(
  [...rpcMethods].flatMap(([method, { gateway }]) =>
    gateway.map((path) => [path, routeOf(method)] as const),
  ),
);

function routeOf(method: string): Route {
  const row = methodRows.find(([name]) => name === method) as MethodRow;
  const [, request, response, streamsIn, streamsOut] = row;
  return {
    method,
    request: messageTable(request),
    response: messageTable(response),
    streamsIn,
    streamsOut,
  };
}
