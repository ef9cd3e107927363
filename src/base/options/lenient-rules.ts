// Lenient validation for options that programs share between several libraries or read from
// environment variables. Unusable values are rejected, as by OptionRules. An unknown name only
// causes one warning, and a numeric string is converted to a number.

import { Warnings } from "../log/warnings.ts";
import { Status, StatusError } from "../status.ts";
import {
  Kind,
  type OptionKind,
  type OptionKinds,
  OptionRules,
  suggestName,
} from "./option-rules.ts";

type RawOptions = Readonly<Record<string, unknown>>;

/**
 * Advice for an option name that users know from another library. If it is fatal, the options are
 * rejected, because the program relies on behaviour that it would not get.
 */
export interface Advice {
  readonly text: string;
  isFatal(options: RawOptions): boolean;
}

/**
 * Returns advice that only adds text to the warning, because the option may be intended for another
 * library.
 */
export function hint(text: string): Advice {
  return { text, isFatal: () => false };
}

/** Returns advice that is fatal unless the equivalent option `name` is also set. */
export function insteadOf(name: string, text = `use ${name}`): Advice {
  return { text, isFatal: (options) => options[name] === undefined };
}

export interface LenientPolicy {
  /** Creates the error for invalid options. Default: a StatusError with INVALID_ARGUMENT. */
  readonly createError?: (message: string) => Error;
  /**
   * If true, an unknown name is an error when it looks like a misspelling of an option that is
   * absent.
   */
  readonly rejectsMisspellings?: boolean;
}

/**
 * Validates and normalizes one type of options. An instance can also serve as the OptionKind of a
 * nested options object.
 */
export class LenientRules<Options extends object> implements OptionKind {
  readonly wanted = "an object";
  readonly #rules: OptionRules<Options>;
  readonly #kinds: ReadonlyMap<string, OptionKind>;
  readonly #advice: ReadonlyMap<string, Advice>;
  readonly #policy: LenientPolicy;
  readonly #warnings = new Warnings();

  constructor(
    owner: string,
    kinds: OptionKinds<Options>,
    advice: Readonly<Record<string, Advice>> = {},
    policy: LenientPolicy = {},
  ) {
    this.#policy = policy;
    this.#kinds = new Map(Object.entries(kinds));
    this.#advice = new Map(Object.entries(advice));
    const texts = [...this.#advice].map(([name, { text }]) => [name, text]);
    this.#rules = new OptionRules(owner, kinds, Object.fromEntries(texts));
  }

  /**
   * Returns the normalized options, which are the same object if they are already valid. Throws the
   * result of `createError` if they are unusable.
   */
  read<Read extends object = Options>(options: Read): Read {
    if (this.#rules.accepts(options)) return options;
    // A number or a falsy value means no options. `ids.map(client.get)` passes an index, and
    // `isUrgent && { timeoutMs }` may be false.
    if (typeof options === "number" || !options) return {} as Read;
    const isList = Symbol.iterator in Object(options);
    if (isList || !Kind.object.accepts(options) || Object.keys(options).length === 0)
      this.#check(options);
    const raw = options as RawOptions;
    const read: Record<string, unknown> = {};
    for (const [name, kind] of this.#kinds) {
      const value = coerce(raw[name], kind);
      if (value !== undefined) read[name] = value;
    }
    this.#check(read);
    for (const [name, value] of Object.entries(raw)) {
      if (this.#kinds.has(name)) continue;
      const advice = this.#advice.get(name) ?? this.#misspellingAdvice(name);
      if (value && advice?.isFatal(raw)) this.#check({ [name]: value });
      this.#warnings.once(name, () => this.#rules.findError({ [name]: value }));
    }
    return read as Read;
  }

  /** Returns true if the options are valid without normalization. */
  accepts(options: unknown): boolean {
    return this.#rules.accepts(options);
  }

  protected createError(message: string): Error {
    return (
      this.#policy.createError?.(message) ??
      new StatusError(Status.INVALID_ARGUMENT, message, { notExecuted: true })
    );
  }

  #misspellingAdvice(name: string): Advice | undefined {
    if (!this.#policy.rejectsMisspellings) return undefined;
    const suggestion = suggestName(name, this.#kinds.keys());
    return suggestion === undefined ? undefined : insteadOf(suggestion);
  }

  #check(options: unknown): void {
    const message = this.#rules.findError(options);
    if (message !== undefined) throw this.createError(message);
  }
}

const truthyValues: ReadonlySet<unknown> = new Set([1, "1", "true", "yes", "on"]);

/** Converts `value` to the type that `kind` expects, if the caller's intent is unambiguous. */
function coerce(value: unknown, kind: OptionKind): unknown {
  if (value === undefined || value === null || kind.isExact || kind.accepts(value)) return value;
  if (kind instanceof LenientRules && typeof value === "object") return kind.read(value);
  if (kind === Kind.boolean) return truthyValues.has(value) || value || false;
  const isNumeric = typeof value === "string" || typeof value === "bigint";
  const number = isNumeric ? Number(value) : Number.NaN;
  if (!Number.isNaN(number) && kind.accepts(number)) return number;
  // A falsy value, as from `log: isVerbose && log`, means that the option is not set.
  return value === false || value === "" || value === 0 ? undefined : value;
}
