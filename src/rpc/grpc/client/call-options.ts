// Validates call options before the call starts. An invalid option fails that call immediately and
// never reaches the connection, which other calls share.

import {
  hint,
  insteadOf,
  Kind,
  type OptionKind,
  type OptionPolicy,
  OptionRules,
  withoutNullish,
} from "../../../base/options/option-rules.ts";
import { Status, StatusError } from "../../../base/status.ts";
import type { Clock } from "../../../io/time/clock.ts";
import type { CallInit, CallOptions, WriteOptions } from "../client-types.ts";
import { Metadata } from "../metadata.ts";
import { byteLimitKind, grpcOptionRules, headerTextKind } from "../option-kinds.ts";
import { RpcError, UnsentTrailers } from "../rpc-error.ts";
import type { CallContext } from "../server-types.ts";

/**
 * A Unix time in 2001. No process runs this long, so a larger value is a wall-clock time and not a
 * monotonic one.
 */
const minWallTimeMs = 1e12;
const yearMs = 365 * 24 * 3_600_000;

export const timeoutKind: OptionKind = {
  wanted: "a duration in milliseconds (use deadline for a point in time)",
  // Reject a value within a year of the current Unix time. Other huge values are a common way to
  // say "never".
  accepts: (value) =>
    typeof value === "number" && (value < minWallTimeMs || Math.abs(value - Date.now()) > yearMs),
};

export const deadlineKind: OptionKind = {
  wanted: "a Date or milliseconds since the Unix epoch (use timeoutMs for a duration)",
  isExact: true,
  accepts: (value) =>
    typeof value === "number"
      ? value >= minWallTimeMs
      : typeof (value as Date).getTime === "function" && !Number.isNaN(Number(value)),
};

const kinds = {
  metadata: Kind.any,
  signal: Kind.signal,
  timeoutMs: { ...timeoutKind, isExact: true },
  deadline: deadlineKind,
  deadlineMs: Kind.either(Kind.timeout, deadlineKind),
  waitForReady: Kind.boolean,
  encoding: Kind.oneOf("identity", "gzip", "deflate"),
  maxReceiveMessageBytes: byteLimitKind,
  maxSendMessageBytes: byteLimitKind,
  credentials: Kind.function,
  authority: headerTextKind,
  hashKey: Kind.text,
  onFinish: Kind.function,
  onHeaders: Kind.function,
  onTrailers: Kind.function,
  stamper: { ...Kind.any, isInternal: true },
};

const policy: OptionPolicy = {
  createError: (message) => new RpcError(Status.INVALID_ARGUMENT, message, new UnsentTrailers()),
  rejectsMisspellings: true,
};

const rules = new OptionRules<CallOptions>(
  "a call",
  kinds,
  {
    headers: insteadOf("metadata"),
    host: hint("use authority"),
    compression: hint("use encoding"),
    abortSignal: insteadOf("signal"),
    interceptors: { text: "pass them to the channel", isFatal: () => true },
  },
  policy,
);

export const writeRules = grpcOptionRules<WriteOptions>("write()", { compress: Kind.boolean });

export const noOptions: CallOptions = Object.freeze({});

/** Validates and normalizes call options. Throws an RpcError that names the invalid option. */
export function checkedOptions(input: CallInit | undefined): CallOptions {
  if (input === noOptions) return noOptions;
  let options = withoutNullish(rules.read<CallInit>(input ?? noOptions));
  // An explicit `credentials: undefined` disables the channel's credentials, so the key must be
  // kept.
  if (options !== input && "credentials" in Object(input)) {
    options = { ...options, credentials: options.credentials } as CallInit;
  }
  const { metadata } = options;
  if (metadata === undefined) return options as CallOptions;
  // Copy the metadata, because the caller may modify it for another call while this one waits for a
  // connection.
  if (metadata instanceof Metadata) return { ...options, metadata: metadata.clone() };
  try {
    return { ...options, metadata: Metadata.from(metadata) };
  } catch (error) {
    if (!(error instanceof StatusError)) throw error;
    throw new RpcError(error.code, error.message, new UnsentTrailers(), { cause: error });
  }
}

/**
 * Returns the options for a call. If a server handler's context is passed instead, its metadata,
 * signal and deadline are propagated.
 */
export function optionsOf(input: CallOptions | undefined): CallOptions {
  if (input === undefined || input === null) return noOptions;
  if (typeof (input as Partial<CallContext>).setTrailers !== "function") return input;
  const { metadata, signal, deadlineMs } = input as CallContext;
  return { metadata, signal, deadlineMs };
}

/**
 * Validates options like `checkedOptions`, but keeps unknown properties, which may be meant for an
 * interceptor or a custom balancer.
 */
export function checkedOptionsWithExtras(input: CallInit | undefined): CallOptions {
  if (rules.accepts(input) || !Kind.object.accepts(input) || input instanceof Metadata)
    return checkedOptions(input);
  const known = Object.entries(input ?? {}).filter(([name]) => Object.hasOwn(kinds, name));
  const extras: Record<string, unknown> = { ...input };
  for (const [name] of known) delete extras[name];
  return { ...extras, ...checkedOptions(Object.fromEntries(known)) } as CallOptions;
}

/**
 * Returns the earliest of the options' time limits as a time on `clock`. `nowMs` is that clock's
 * current time.
 */
export function deadlineOf(
  options: Pick<CallOptions, "timeoutMs" | "deadline" | "deadlineMs">,
  clock: Clock,
  nowMs = clock.now(),
): number {
  const { timeoutMs, deadline, deadlineMs } = options;
  let soonestMs = timeoutMs === undefined ? Number.POSITIVE_INFINITY : nowMs + timeoutMs;
  if (deadline !== undefined) {
    soonestMs = Math.min(soonestMs, nowMs + Number(deadline) - clock.wallNow());
  }
  if (deadlineMs === undefined) return soonestMs;
  const startMs = deadlineMs >= minWallTimeMs ? clock.wallNow() - nowMs : 0;
  return Math.min(soonestMs, deadlineMs - startMs);
}

/**
 * Replaces the options' time limits with a fixed deadline, so that a delayed or retried call does
 * not restart its timeout.
 */
export function withDeadline(options: CallOptions, deadlineMs: number): CallOptions {
  const { timeoutMs: _timeoutMs, deadline: _deadline, ...rest } = options;
  return {
    ...rest,
    deadlineMs: deadlineMs < minWallTimeMs ? deadlineMs : Number.POSITIVE_INFINITY,
  };
}
