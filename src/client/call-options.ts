// Defines the options that every client call accepts, and the rules that validate options before a
// request is sent.

import { types } from "node:util";
import {
  type Advice,
  Kind,
  type OptionKind,
  type OptionKinds,
  OptionRules,
} from "../base/options/option-rules.ts";
import { invalidArgument } from "./errors.ts";

/** Options that every client call accepts. */
export interface CallOptions {
  /** Aborting this signal fails the call with CANCELLED. */
  readonly signal?: AbortSignal;
  /**
   * Time limit for the whole call, including login and retries. Defaults to the client's
   * `timeoutMs`. `Infinity` disables the limit.
   *
   * A value of 0 or less also disables the limit, but this is deprecated. To pass on the remainder
   * of a time budget, use `deadline`.
   */
  readonly timeoutMs?: number;
  /**
   * Time by which the call must finish. It replaces the client's `timeoutMs`. If it has already
   * passed, no request is sent.
   */
  readonly deadline?: Date;
  /**
   * Makes the call with this token from `auth.authenticate` instead of the client's own
   * credentials. An empty string makes the call anonymous.
   */
  readonly token?: string;
  /**
   * Declares the call idempotent, so that the client retries it even where it could take effect twice,
   * as on etcd. An attempt that a silent member received can then still take effect after the call has
   * returned. On Portal, writes of keys and leases are retried without this option.
   */
  readonly repeatable?: boolean;
  /** @internal Called before a repeatable write is sent again in a way that may apply it twice. */
  readonly onResend?: () => void;
  /** @internal Is kept at the number of effects that the call's write may have had so far. */
  readonly tally?: { copies: number };
  /** @internal For the release of a lock, the `CallOrder.position` at which it was acquired. */
  readonly heldSince?: number | undefined;
}

/** Returns rules that reject invalid options with a PortalError. */
export function clientOptionRules<Options extends object>(
  owner: string,
  kinds: OptionKinds<Options>,
  advice?: Readonly<Record<string, Advice>>,
): OptionRules<Options> {
  return new OptionRules(owner, kinds, advice, { createError: invalidArgument });
}

export const callKinds = {
  signal: Kind.signal,
  // NaN is accepted and means no limit. It typically comes from an unset environment variable.
  timeoutMs: { ...Kind.timeout, accepts: (value: unknown) => typeof value === "number" },
  deadline: {
    wanted: "a valid Date",
    accepts: (value: unknown) => types.isDate(value) && !Number.isNaN(value.getTime()),
  },
  token: Kind.secret,
  repeatable: Kind.boolean,
  onResend: { ...Kind.function, isInternal: true },
  tally: { ...Kind.any, isInternal: true },
  heldSince: { ...Kind.number, isInternal: true },
} as const;

export const callRules = clientOptionRules<CallOptions>("this call", callKinds);

/**
 * Accepts integers, including bigints and digit strings, because other etcd clients return
 * revisions in those forms.
 */
export const wholeNumber: OptionKind = {
  wanted: "a whole number",
  accepts: (value) => Number.isInteger(value) || /^-?\d+$/.test(String(value)),
};

/** Converts a `timeoutMs` option to a time limit. Values that are not positive mean no limit. */
export function toTimeLimitMs(timeoutMs = 0): number {
  return timeoutMs > 0 ? timeoutMs : Number.POSITIVE_INFINITY;
}

/**
 * Returns `choices[name]`. Throws for an unknown name, because an unset protobuf enum field would
 * silently select the first value.
 */
export function lookUpChoice<Name extends string, Choice>(
  choices: Readonly<Record<Name, Choice>>,
  name: Name,
): Choice {
  if (Object.hasOwn(choices, name)) return choices[name];
  const text = `Unknown value ${JSON.stringify(name)}; expected one of ${Object.keys(choices).join(", ")}`;
  throw invalidArgument(text);
}
