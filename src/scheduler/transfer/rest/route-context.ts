// Types and helpers that all of Transfer's routes share.

import type {
  FastifyBaseLogger,
  FastifyInstance,
  FastifyReply,
  FastifyRequest,
  FastifySchema,
  RawReplyDefaultExpression,
  RawRequestDefaultExpression,
  RawServerDefault,
} from "fastify";
import { z } from "zod";
import { errorReplySchema } from "../../commands/api/api.ts";
import { nameSchema } from "../../shared/model/names.ts";
import type { Caller, Callers } from "../http/callers.ts";
import type { ZodTypes } from "../http/zod-schemas.ts";
import type { WatchFeeds } from "./watch-feeds.ts";

export type TransferServer = FastifyInstance<
  RawServerDefault,
  RawRequestDefaultExpression,
  RawReplyDefaultExpression,
  FastifyBaseLogger,
  ZodTypes
>;

export interface RouteContext {
  readonly route: AddRoute;
  readonly callers: Callers;
  readonly feeds: WatchFeeds;
  readonly now: () => number;
  /** The body of each request before validation has filled in its defaults. */
  readonly sentBodies: WeakMap<object, unknown>;
}

/** A route's schema and OpenAPI description, with a handler that receives the identified caller. */
interface Route<Params, Querystring, Body> extends FastifySchema {
  readonly params?: z.ZodType<Params>;
  readonly querystring?: z.ZodType<Querystring>;
  readonly body?: z.ZodType<Body>;
  handle(
    caller: Caller,
    request: FastifyRequest & { params: Params; query: Querystring; body: Body },
    reply: FastifyReply,
  ): Promise<unknown>;
}

type AddRoute = <Params, Querystring, Body>(
  method: "GET" | "POST" | "PUT" | "DELETE",
  url: string,
  route: Route<Params, Querystring, Body>,
) => void;

/** A route that must act before the caller is identified uses the server directly instead. */
export function routeAdder(server: TransferServer, callers: Callers): AddRoute {
  return (method, url, { handle, ...schema }) => {
    // Fastify has validated the request against `schema` by now.
    const handler = async (request: FastifyRequest, reply: FastifyReply) =>
      handle(await callers.of(request), request as never, reply);
    server.route({ method, url, schema, handler });
  };
}

export const namedParams = z.strictObject({ name: nameSchema });

export const errorReplies = { "4xx": errorReplySchema, "5xx": errorReplySchema };

/**
 * Builds a route's `response` option from the schema of its successful response and the common
 * error schema.
 */
export function replies<Reply extends z.ZodType>(reply: Reply, status = 200) {
  return { [status]: reply, ...errorReplies };
}

/** Builds the `response` option of a route that does not return JSON. */
export function textReply(type: string, description: string) {
  return {
    ...errorReplies,
    200: { description, content: { [type]: { schema: { type: "string" } } } },
  };
}
