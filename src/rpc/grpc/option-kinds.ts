// What the options of channels, calls and servers have in common.

import { typeName } from "../../base/encoding/to-bytes.ts";
import { type Advice, insteadOf, LenientRules } from "../../base/options/lenient-rules.ts";
import { Kind, type OptionKind, suggestName } from "../../base/options/option-rules.ts";
import { Status, StatusError } from "../../base/status.ts";

/** Also refuse another spelling of an option that is missing: with `timeout` or `interceptor`, a limit or a check would not hold. */
export class GrpcRules<Options extends object> extends LenientRules<Options> {
  protected override adviceFor(name: string, known: Iterable<string>): Advice | undefined {
    const meant = suggestName(name, known);
    return meant === undefined ? undefined : insteadOf(meant);
  }
}

export const headerTextKind: OptionKind = {
  wanted: "a string on one line",
  accepts: (value) => typeof value === "string" && !/[\0\r\n]/.test(value),
};

export const byteLimitKind: OptionKind = {
  wanted: "a number of bytes (Infinity for no limit)",
  accepts: (value) => typeof value === "number" && value >= 0,
};

export const grpcJsAdvice = {
  "grpc.max_receive_message_length": insteadOf("maxReceiveMessageBytes"),
  "grpc.max_send_message_length": insteadOf("maxSendMessageBytes"),
  "grpc.keepalive_time_ms": insteadOf("keepalive", "give keepalive: { timeMs }"),
  "grpc.keepalive_timeout_ms": insteadOf("keepalive", "give keepalive: { timeoutMs }"),
};

/** Passed over, these would leave a connection in the clear. */
export const tlsAdvice = Object.fromEntries(
  ["ssl", "secure", "ca", "cert", "key", "pfx"].map((name) => [
    name,
    insteadOf("tls", "give tls, with the options of node:tls"),
  ]),
);

/** Throws a StatusError INVALID_ARGUMENT. `name` goes before "must be". */
export function checkArgument(name: string, kind: OptionKind, value: unknown): void {
  if (value !== undefined && value !== null && kind.accepts(value)) return;
  const text = `${name} must be ${kind.wanted}, not ${typeName(value)}`;
  throw new StatusError(Status.INVALID_ARGUMENT, text);
}

/** Digits stand for their number. A signal's name, which `process.on("SIGTERM", close)` gives, is no time. */
export function graceMsOf(given: unknown): number {
  if (!given || String(given).startsWith("SIG")) return 0;
  const graceMs = Number(given);
  if (Number.isNaN(graceMs)) checkArgument("graceMs", Kind.timeout, given);
  return graceMs;
}

export const serviceKind: OptionKind = {
  wanted:
    "a definition with fullName and methods, as ts-proto, serviceOf() and loadProto's service() give",
  accepts(value) {
    const { fullName, methods } = value as Record<string, unknown>;
    return Kind.text.accepts(fullName) && Kind.object.accepts(methods);
  },
};
