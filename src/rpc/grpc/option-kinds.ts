// What the options of channels, calls and servers have in common.

import { typeName } from "../../base/given-bytes.ts";
import { Kind, type OptionKind } from "../../base/option-rules.ts";
import { Status, StatusError } from "../../base/status.ts";

export const headerTextKind: OptionKind = {
  wanted: "a string on one line",
  accepts: (value) => typeof value === "string" && !/[\0\r\n]/.test(value),
};

export const byteLimitKind: OptionKind = {
  wanted: "a number of bytes (Infinity for no limit)",
  accepts: (value) => typeof value === "number" && value >= 0,
};

export const grpcJsAdvice = {
  "grpc.max_receive_message_length": "give maxReceiveMessageBytes",
  "grpc.max_send_message_length": "give maxSendMessageBytes",
  "grpc.keepalive_time_ms": "give keepalive: { timeMs }",
  "grpc.keepalive_timeout_ms": "give keepalive: { timeoutMs }",
};

/** Throws a StatusError INVALID_ARGUMENT. `name` goes before "must be". */
export function checkArgument(name: string, kind: OptionKind, value: unknown): void {
  if (value !== undefined && value !== null && kind.accepts(value)) return;
  const text = `${name} must be ${kind.wanted}, not ${typeName(value)}`;
  throw new StatusError(Status.INVALID_ARGUMENT, text);
}

export const serviceKind: OptionKind = {
  wanted:
    "a definition with fullName and methods, as ts-proto, serviceOf() and loadProto's service() give",
  accepts(value) {
    const { fullName, methods } = value as Record<string, unknown>;
    return Kind.text.accepts(fullName) && Kind.object.accepts(methods);
  },
};
