// Validation shared by the options of channels, calls and servers.

import { typeName } from "../../base/encoding/to-bytes.ts";
import {
  type Advice,
  insteadOf,
  Kind,
  type OptionKind,
  type OptionKinds,
  OptionRules,
} from "../../base/options/option-rules.ts";
import { Status, StatusError } from "../../base/status.ts";

/** Returns rules that also reject misspelled options. Ignoring `timeout` or `interceptor` would silently drop a limit or a check. */
export function grpcOptionRules<Options extends object>(
  owner: string,
  kinds: OptionKinds<Options>,
  advice?: Readonly<Record<string, Advice>>,
): OptionRules<Options> {
  return new OptionRules(owner, kinds, advice, { rejectsMisspellings: true });
}

export const headerTextKind: OptionKind = {
  wanted: "a single-line string",
  accepts: (value) => typeof value === "string" && !/[\0\r\n]/.test(value),
};

export const byteLimitKind: OptionKind = {
  wanted: "a number of bytes (Infinity for no limit)",
  accepts: (value) => typeof value === "number" && value >= 0,
};

export const grpcJsAdvice = {
  "grpc.max_receive_message_length": insteadOf("maxReceiveMessageBytes"),
  "grpc.max_send_message_length": insteadOf("maxSendMessageBytes"),
  "grpc.keepalive_time_ms": insteadOf("keepalive", "use keepalive: { timeMs }"),
  "grpc.keepalive_timeout_ms": insteadOf("keepalive", "use keepalive: { timeoutMs }"),
};

/**
 * Misplaced TLS options. They are rejected, because ignoring them would leave the connection
 * unencrypted.
 */
export const tlsAdvice = Object.fromEntries(
  ["ssl", "secure", "ca", "cert", "key", "pfx"].map((name) => [
    name,
    insteadOf("tls", "use tls, which takes the options of node:tls"),
  ]),
);

/**
 * Throws a StatusError INVALID_ARGUMENT unless `value` is of the given kind. `name` is the subject
 * of the error message.
 */
export function checkArgument(name: string, kind: OptionKind, value: unknown): void {
  if (value !== undefined && value !== null && kind.accepts(value)) return;
  const text = `${name} must be ${kind.wanted}, not ${typeName(value)}`;
  throw new StatusError(Status.INVALID_ARGUMENT, text);
}

/**
 * Converts a grace period argument to milliseconds, accepting numeric strings. A signal name, which
 * `process.on("SIGTERM", close)` passes, counts as zero.
 */
export function graceMsOf(value: unknown): number {
  if (!value || String(value).startsWith("SIG")) return 0;
  const graceMs = Number(value);
  if (Number.isNaN(graceMs)) checkArgument("graceMs", Kind.timeout, value);
  return graceMs;
}

export const serviceKind: OptionKind = {
  wanted:
    "a service definition with fullName and methods, from ts-proto, serviceOf() or loadProto()",
  accepts(value) {
    const { fullName, methods } = value as Record<string, unknown>;
    return Kind.text.accepts(fullName) && Kind.object.accepts(methods);
  },
};
