// The gateway's routes, built from the `gateway` column of rpc-methods.ts.

import { type MethodRow, methodRows } from "../../../wire/generated/json-tables.ts";
import { rpcMethods } from "../rpc-methods.ts";
import { type MessageTable, messageTable } from "./message-table.ts";

export interface Route {
  /** The gRPC method's path, "/package.Service/Method". */
  readonly method: string;
  readonly request: MessageTable;
  readonly response: MessageTable;
  /** Whether the method takes a stream of requests. */
  readonly streamsIn: boolean;
  /** Whether the method returns a stream of responses, one per line. */
  readonly streamsOut: boolean;
}

/** The routes by URL path. */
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
