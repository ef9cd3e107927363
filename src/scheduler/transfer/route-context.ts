// Types and helpers that all of Transfer's routes share.

import type {
  FastifyBaseLogger,
  FastifyInstance,
  RawReplyDefaultExpression,
  RawRequestDefaultExpression,
  RawServerDefault,
} from "fastify";
import { z } from "zod";
import { nameSchema } from "../model/names.ts";
import { errorReplySchema } from "./api.ts";
import type { Callers } from "./callers.ts";
import type { WatchFeeds } from "./watch-feeds.ts";
import type { ZodTypes } from "./zod-schemas.ts";

export type TransferServer = FastifyInstance<
  RawServerDefault,
  RawRequestDefaultExpression,
  RawReplyDefaultExpression,
  FastifyBaseLogger,
  ZodTypes
>;

export interface RouteContext {
  readonly callers: Callers;
  readonly feeds: WatchFeeds;
  readonly now: () => number;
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
