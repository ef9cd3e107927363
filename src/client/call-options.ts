// What every call of the client takes, and how options are made sure of before anything is sent.

import { types } from "node:util";
import { type Advice, LenientRules } from "../base/options/lenient-rules.ts";
import { Kind, type OptionKind, type OptionKinds } from "../base/options/option-rules.ts";
import { invalidArgument } from "./errors.ts";

/** What every call of the client takes. */
export interface CallOptions {
  /** Ends the call with CANCELLED when it aborts. */
  readonly signal?: AbortSignal;
  /**
   * For the whole call, login and retries included. Default: the client's `timeoutMs`. `Infinity` is no limit; 0 or less
   * is a deprecated way to say the same, so give what is left of a time as `deadline`.
   */
  readonly timeoutMs?: number;
  /** The same as a point in time, in the place of the client's `timeoutMs`. Once it is past, nothing is sent. */
  readonly deadline?: Date;
  /** Makes the call as somebody else than the client: a token of `auth.authenticate`, "" for nobody. */
  readonly token?: string;
  /** Doing it twice is the same as once: also tried again when it may have been executed. */
  readonly repeatable?: boolean;
}

/** Returns rules that reject invalid options with a PortalError. */
export function clientOptionRules<Options extends object>(
  owner: string,
  kinds: OptionKinds<Options>,
  advice?: Readonly<Record<string, Advice>>,
): LenientRules<Options> {
  return new LenientRules(owner, kinds, advice, { createError: invalidArgument });
}

export const callKinds = {
  signal: Kind.signal,
  // NaN, as of a variable that is not set, is no limit.
  timeoutMs: { ...Kind.timeout, accepts: (value: unknown) => typeof value === "number" },
  deadline: {
    wanted: "a valid Date",
    accepts: (value: unknown) => types.isDate(value) && !Number.isNaN(value.getTime()),
  },
  token: Kind.secret,
  repeatable: Kind.boolean,
} as const;

export const callRules = clientOptionRules<CallOptions>("this call", callKinds);

/** Messages take them as bigints and as digits, too, which is how other clients of etcd hand revisions out. */
export const wholeNumber: OptionKind = {
  wanted: "a whole number",
  accepts: (value) => Number.isInteger(value) || /^-?\d+$/.test(String(value)),
};

/** The limit that a given `timeoutMs` stands for. */
export function limitMsOf(timeoutMs = 0): number {
  return timeoutMs > 0 ? timeoutMs : Number.POSITIVE_INFINITY;
}
