// Converts calls to and from "mucp", the protocol of go-micro's default server. Headers name the
// endpoint. Every reply has the HTTP status 200, and a failure is reported in the header Micro-Error.

import { tryParseJson } from "../../../base/encoding/try-parse-json.ts";
import { Status, type StatusCode, StatusError } from "../../../base/status.ts";
import type { HttpReply } from "../../../io/net/http-exchange.ts";
import { errorOfReply } from "../http/http-errors.ts";
import type { CallHead, Headers, Reply } from "../transport.ts";

/**
 * The headers that control go-micro's server. A caller's values are dropped, because they would let
 * the visitor of a gateway reach a subscriber or an endpoint that is not exposed.
 */
const controlHeader =
  /^(timeout|(x-)?micro-(service|endpoint|method|target|topic|stream|protocol|id|error))$/;
/** The longest timeout whose nanoseconds fit in Go's Duration. */
const maxTimeoutMs = 9e12;

const codes: ReadonlyMap<unknown, StatusCode> = new Map([
  [400, Status.INVALID_ARGUMENT],
  [401, Status.UNAUTHENTICATED],
  [403, Status.PERMISSION_DENIED],
  [404, Status.NOT_FOUND],
  [405, Status.UNIMPLEMENTED],
  [408, Status.DEADLINE_EXCEEDED],
  [409, Status.ALREADY_EXISTS],
  [412, Status.FAILED_PRECONDITION],
  [429, Status.RESOURCE_EXHAUSTED],
  [500, Status.INTERNAL],
  [501, Status.UNIMPLEMENTED],
  [503, Status.UNAVAILABLE],
]);

/** Reports whether a node's metadata is that of go-micro's default server. */
export function isGoMicro(metadata: Readonly<Record<string, string>>): boolean {
  return metadata.protocol === "mucp" && metadata.server === "mucp";
}

export function requestHeaders(head: CallHead): Headers {
  const own = Object.entries(head.headers).filter(([name]) => !controlHeader.test(name));
  return {
    ...Object.fromEntries(own),
    "content-type": head.contentType,
    "micro-service": head.service,
    "micro-endpoint": head.endpoint,
    ...deadlineHeaders(head.timeoutMs),
  };
}

/**
 * With "Connection: close", go-micro cancels a context that has a timeout before the handler starts.
 * With "keep-alive", it never answers if the handler panics, so only a deadline would end that call.
 */
function deadlineHeaders(timeoutMs: number): Headers {
  if (timeoutMs > maxTimeoutMs) return { connection: "close" };
  return { connection: "keep-alive", timeout: `${Math.ceil(timeoutMs)}000000` };
}

/** Returns the handler's reply, or the failure that the response reports. */
export function outcomeOf({ status, headers, body }: HttpReply): Reply | StatusError {
  const failure = headers["micro-error"];
  // Go writes UTF-8 in headers, and Node reads them as Latin-1.
  if (failure !== undefined) return errorOf(Buffer.from(String(failure), "latin1").toString());
  if (status !== 200) return errorOfReply(status, body);
  // An error whose text is empty has neither the header nor a body.
  if (body.length === 0) return new StatusError(Status.UNKNOWN, "go-micro sent an empty reply");
  // The headers only repeat those of the request, which may include a gateway's credentials.
  return { headers: {}, body };
}

function errorOf(text: string): StatusError {
  const { code, detail } = (tryParseJson(text) ?? {}) as Readonly<Record<string, unknown>>;
  const message = typeof detail === "string" && detail !== "" ? detail : text;
  return new StatusError(codes.get(code) ?? Status.UNKNOWN, message);
}
