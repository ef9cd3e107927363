// Validates the options that user code passes in. An unusable value is rejected by name, because
// ignoring it silently could disable a timeout or delete the wrong keys.
//
// `check` also rejects unknown names. `read` is for options that programs share between several
// libraries or take from environment variables. There, an unknown name only causes one warning, and
// a numeric string is converted to a number.
//
// Rules with advice for `ttl` belong to a write that can expire. Ignoring an expiry would make the
// key permanent, so that advice also applies to every other spelling and to a bare number.

import { typeName, viewAsBytes } from "../encoding/to-bytes.ts";
import { Warnings } from "../log/warnings.ts";
import { Status, StatusError } from "../status.ts";
import { asksForExpiry, isExpiryOption } from "./ttl.ts";

export interface OptionKind {
  /** Completes the phrase "must be" in an error message, for example "a number of milliseconds". */
  readonly wanted: string;
  /** If true, `read` neither coerces values of this kind nor treats a falsy value as absent. */
  readonly isExact?: boolean;
  /** If true, only Portal sets the option, and messages do not list it. */
  readonly isInternal?: boolean;
  /**
   * Returns true if the value is valid. It is not called for undefined or null, which mean that the
   * option is absent.
   */
  accepts(value: unknown): boolean;
}

/**
 * Maps every option of a type to its kind, so that the compiler keeps the type and its rules in
 * sync. The kind of a nested options object is another set of rules.
 */
export type OptionKinds<Options> = { readonly [Name in keyof Options]-?: OptionKind };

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

export interface OptionPolicy {
  /** Creates the error for invalid options. Default: a StatusError with INVALID_ARGUMENT. */
  readonly createError?: (message: string) => Error;
  /**
   * If true, an unknown name is an error when it looks like a misspelling of an option that is
   * absent.
   */
  readonly rejectsMisspellings?: boolean;
}

/**
 * Validates one type of options. Create it once per type. A check costs one lookup per option that
 * is present, and allocates nothing.
 */
export class OptionRules<Options extends object> implements OptionKind {
  readonly wanted = "an object";
  readonly #owner: string;
  readonly #kinds: ReadonlyMap<string, OptionKind>;
  readonly #advice: ReadonlyMap<string, Advice>;
  readonly #policy: OptionPolicy;
  readonly #warnings = new Warnings();

  /**
   * `owner` completes the phrase "an option of" in error messages. `advice` maps option names from
   * other libraries to a remedy, such as "use timeoutMs".
   */
  constructor(
    owner: string,
    kinds: OptionKinds<Options>,
    advice: Readonly<Record<string, Advice>> = {},
    policy: OptionPolicy = {},
  ) {
    this.#policy = policy;
    this.#owner = owner;
    this.#kinds = new Map(Object.entries(kinds));
    this.#advice = new Map(Object.entries(advice));
  }

  /** Throws the result of `createError` unless the options are valid as they are. */
  check(options: unknown): void {
    const message = this.findError(options);
    if (message !== undefined) throw this.createError(message);
  }

  /**
   * Returns the normalized options, which are the same object if they are already valid. Throws the
   * result of `createError` if they are unusable.
   */
  read<Read extends object = Options>(options: Read): Read {
    if (this.accepts(options)) return options;
    const ttlAdvice = this.#advice.get("ttl");
    // The number is not used, because it means seconds in some libraries and milliseconds in others.
    if (ttlAdvice && typeof options === "number" && asksForExpiry(options))
      throw this.createError(
        `The options of ${this.#owner} cannot be a bare number; ${ttlAdvice.text}`,
      );
    // Otherwise, a number or a falsy value means no options. `ids.map(client.get)` passes an index, and
    // `isUrgent && { timeoutMs }` may be false.
    if (typeof options === "number" || !options) return {} as Read;
    const isList = Symbol.iterator in Object(options);
    if (isList || !Kind.object.accepts(options) || Object.keys(options).length === 0)
      this.check(options);
    const raw = options as RawOptions;
    const read: Record<string, unknown> = {};
    for (const [name, kind] of this.#kinds) {
      const value = coerce(raw[name], kind);
      if (value !== undefined) read[name] = value;
    }
    this.check(read);
    for (const [name, value] of Object.entries(raw)) {
      if (this.#kinds.has(name)) continue;
      const expiry = this.#expiryAdvice(name, value);
      const advice = expiry ?? this.#advice.get(name) ?? this.#misspellingAdvice(name);
      if ((value || expiry) && advice?.isFatal(raw)) this.check({ [name]: value });
      this.#warnings.once(name, () => this.findError({ [name]: value }));
    }
    return read as Read;
  }

  /**
   * Returns the message for the first problem, or undefined if the options are valid. Use it to
   * throw another class of error.
   */
  findError(options: unknown): string | undefined {
    if (options === undefined || options === null) return undefined;
    if (!isObject(options) || (!isPlain(options) && !this.#hasKnownOption(options))) {
      return `The options of ${this.#owner} must be an object with any of ${this.#names()}, not ${describeValue(options)}`;
    }
    for (const name in options) {
      const value = options[name];
      if (value === undefined || value === null) continue;
      const kind = this.#kinds.get(name);
      // Unknown fields other than an expiry are allowed on a class instance, such as a call object
      // that is passed on for its signal.
      if (kind ? !kind.accepts(value) : isPlain(options) || this.#expiryAdvice(name, value))
        return this.#describe(name, value);
    }
    return undefined;
  }

  accepts(value: unknown): boolean {
    return this.findError(value) === undefined;
  }

  protected createError(message: string): Error {
    return (
      this.#policy.createError?.(message) ??
      new StatusError(Status.INVALID_ARGUMENT, message, { notExecuted: true })
    );
  }

  #expiryAdvice(name: string, value: unknown): Advice | undefined {
    const advice = this.#advice.get("ttl");
    return advice && isExpiryOption(name, value) ? (this.#advice.get(name) ?? advice) : undefined;
  }

  #misspellingAdvice(name: string): Advice | undefined {
    if (!this.#policy.rejectsMisspellings) return undefined;
    const suggestion = suggestName(name, this.#kinds.keys());
    return suggestion === undefined ? undefined : insteadOf(suggestion);
  }

  #hasKnownOption(options: object): boolean {
    for (const name of this.#kinds.keys()) if (name in options) return true;
    return false;
  }

  #describe(name: string, value: unknown): string | undefined {
    const kind = this.#kinds.get(name);
    if (kind instanceof OptionRules && typeof value === "object") return kind.findError(value);
    if (kind !== undefined) {
      return `The option ${name} of ${this.#owner} must be ${kind.wanted}, not ${describeValue(value)}`;
    }
    const suggestion = suggestName(name, this.#kinds.keys());
    const advice =
      (this.#expiryAdvice(name, value) ?? this.#advice.get(name))?.text ??
      (suggestion ? `did you mean ${suggestion}?` : `the options are ${this.#names()}`);
    return `${JSON.stringify(name)} is not an option of ${this.#owner}; ${advice}`;
  }

  #names(): string {
    return [...this.#kinds].flatMap(([name, kind]) => (kind.isInternal ? [] : name)).join(", ");
  }
}

/**
 * Removes the options that are null or undefined, so that defaults apply. Returns the same object
 * if there are none.
 */
export function withoutNullish<Options extends object>(
  options: Options | null | undefined,
): Options {
  for (const name in options) {
    if ((options[name as keyof Options] ?? undefined) !== undefined) continue;
    // Copying a class instance would lose its inherited members.
    if (!isPlain(options)) break;
    const given = { ...options };
    for (const one in given) if ((given[one] ?? undefined) === undefined) delete given[one];
    return given;
  }
  return options ?? ({} as Options);
}

/** The common kinds of option. Write any other kind inline as `{ wanted, accepts }`. */
export const Kind = {
  boolean: kind("true or false", (value) => typeof value === "boolean"),
  text: kind("a string", (value) => typeof value === "string"),
  /**
   * A credential. It is exact because ignoring a `false` would make the call under another
   * identity.
   */
  secret: { ...kind("a string", (value) => typeof value === "string"), isExact: true },
  number: kind("a number", isNumber),
  bigint: kind("a bigint", (value) => typeof value === "bigint"),
  /** A non-negative integer, or Infinity. */
  count: kind(
    "a whole number from 0",
    (value) => isNumber(value) && value >= 0 && Math.floor(value) === value,
  ),
  /** A non-negative number of milliseconds, or Infinity. */
  duration: kind("a number of milliseconds from 0", (value) => isNumber(value) && value >= 0),
  /**
   * A number of milliseconds. It may be negative, because callers pass the time that remains until
   * a deadline.
   */
  timeout: kind("a number of milliseconds", isNumber),
  bytes: kind(
    "a string or bytes",
    (value) => typeof value === "string" || viewAsBytes(value) !== undefined,
  ),
  function: kind("a function", (value) => typeof value === "function"),
  object: kind("an object", isObject),
  /** An AbortSignal, recognized by its shape because test runners substitute their own classes. */
  signal: kind(
    "an AbortSignal",
    (value) => isObject(value) && "aborted" in value && "addEventListener" in value,
  ),
  /** Accepts anything, for options that are validated where they are used. */
  any: kind("anything", () => true),
  oneOf: (...choices: readonly unknown[]) =>
    kind(`one of ${choices.map((choice) => JSON.stringify(choice)).join(", ")}`, (value) =>
      choices.includes(value),
    ),
  listOf: (item: OptionKind) =>
    kind(
      `an array, each item ${item.wanted}`,
      (value) => Array.isArray(value) && value.every((one) => item.accepts(one)),
    ),
  either: (...kinds: readonly OptionKind[]) =>
    kind(kinds.map(({ wanted }) => wanted).join(" or "), (value) =>
      kinds.some((one) => one.accepts(value)),
    ),
} as const;

const truthyValues: ReadonlySet<unknown> = new Set([1, "1", "true", "yes", "on"]);

/** Converts `value` to the type that `kind` expects, if the caller's intent is unambiguous. */
function coerce(value: unknown, kind: OptionKind): unknown {
  if (value === undefined || value === null || kind.isExact || kind.accepts(value)) return value;
  if (kind instanceof OptionRules && typeof value === "object") return kind.read(value);
  if (kind === Kind.boolean) return truthyValues.has(value) || value || false;
  const isNumeric = typeof value === "string" || typeof value === "bigint";
  const number = isNumeric ? Number(value) : Number.NaN;
  if (!Number.isNaN(number) && kind.accepts(number)) return number;
  // A falsy value, as from `log: isVerbose && log`, means that the option is not set.
  return value === false || value === "" || value === 0 ? undefined : value;
}

function kind(wanted: string, accepts: (value: unknown) => boolean): OptionKind {
  return { wanted, accepts };
}

function isNumber(value: unknown): value is number {
  return typeof value === "number" && !Number.isNaN(value);
}

function isObject(value: unknown): value is Record<string, unknown> {
  return (
    typeof value === "object" &&
    value !== null &&
    !Array.isArray(value) &&
    !(value instanceof Promise)
  );
}

/** Returns true for a plain object, including one from another realm. */
function isPlain(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value);
  return (
    prototype === Object.prototype ||
    prototype === null ||
    Object.getPrototypeOf(prototype) === null
  );
}

/**
 * Returns the name in `known` that differs from `name` only in case, dashes, underscores, a unit
 * suffix or a plural.
 */
export function suggestName(name: string, known: Iterable<string>): string | undefined {
  const stem = stemOf(name);
  return [...known].find((one) => stemOf(one) === stem);
}

function stemOf(name: string): string {
  return name.toLowerCase().replace(/[-_]|(ms|millis|seconds|bytes|s)$/g, "");
}

/**
 * Describes a value for an error message. A string is never quoted, because it may be a password.
 */
function describeValue(value: unknown): string {
  if (value instanceof Promise) return "a Promise: is an await missing?";
  return typeof value === "number" ? String(value) : typeName(value);
}
