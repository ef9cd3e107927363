// Reports a handler's failure to the subscriber's `onError`. Without one, it uses the log, and
// without a log it emits a process warning.

import { inspect } from "node:util";
import { invokeCallback } from "../../base/async/invoke-callback.ts";
import { typeName } from "../../base/encoding/to-bytes.ts";
import type { Logger } from "../../base/log/logger.ts";
import { Status, StatusError } from "../../base/status.ts";
import type { BrokerEvent } from "./broker.ts";

export function reportHandlerError<Event extends Pick<BrokerEvent, "topic" | "id" | "attempt">>(
  error: unknown,
  event: Event,
  { onError }: { readonly onError?: (error: unknown, event: Event) => void },
  log: Logger | undefined,
): void {
  const { topic, id, attempt } = event;
  if (onError) invokeCallback(onError, error, event);
  else if (log) log.error("a handler failed", { error, topic, id, attempt });
  else
    process.emitWarning(
      `A handler of ${topic} failed: ${error instanceof Error ? error : inspect(error)}`,
    );
}

/** Throws INVALID_ARGUMENT if `handler` is not a function. */
export function checkHandler(topic: string, handler: unknown): void {
  if (typeof handler === "function") return;
  const text = `Cannot subscribe to ${topic}: the handler is ${typeName(handler)}; pass a function`;
  throw new StatusError(Status.INVALID_ARGUMENT, text);
}
