// Options as programs hand them over: each is known and of its kind, or it is refused by name. An option that is passed
// over in silence is a time limit that never ends, or a delete of other keys than were meant.

import { typeName, viewAsBytes } from "../encoding/to-bytes.ts";
import { Status, StatusError } from "../status.ts";

export interface OptionKind {
  /** Goes on from "must be": "a number of milliseconds". */
  readonly wanted: string;
  /** Lenient rules, too, take no other value for it, and none for its absence. */
  readonly isExact?: boolean;
  /** Not asked about undefined and null, which stand for an option that is not given. */
  accepts(value: unknown): boolean;
}

/** A kind for every option of the type, so that the compiler keeps the two alike. Rules stand for options within options. */
export type OptionKinds<Options> = { readonly [Name in keyof Options]-?: OptionKind };

/** Made once for a type of options. A check costs one look-up for each option that is given, and makes no garbage. */
export class OptionRules<Options> implements OptionKind {
  readonly wanted = "an object";
  readonly #owner: string;
  readonly #kinds: ReadonlyMap<string, OptionKind>;
  readonly #advice: ReadonlyMap<string, string>;

  /** `owner` goes on from "an option of". `advice` is for names that people know from elsewhere: "give timeoutMs". */
  constructor(
    owner: string,
    kinds: OptionKinds<Options>,
    advice: Readonly<Record<string, string>> = {},
  ) {
    this.#owner = owner;
    this.#kinds = new Map(Object.entries(kinds));
    this.#advice = new Map(Object.entries(advice));
  }

  /** Throws a StatusError INVALID_ARGUMENT. */
  check(options: Options | undefined): void {
    const error = this.findError(options);
    if (error !== undefined)
      throw new StatusError(Status.INVALID_ARGUMENT, error, { notExecuted: true });
  }

  /** What is wrong, if anything: for who throws errors of another class. */
  findError(options: unknown): string | undefined {
    if (options === undefined || options === null) return undefined;
    if (!isObject(options) || (!isPlain(options) && !this.#hasKnownOption(options))) {
      return `The options of ${this.#owner} must be an object with any of ${this.#names()}, not ${describeValue(options)}`;
    }
    for (const name in options) {
      const value = options[name];
      if (value === undefined || value === null) continue;
      const kind = this.#kinds.get(name);
      // An instance of a class, such as a call that is handed on for its signal, has fields of its own.
      if (kind === undefined ? isPlain(options) : !kind.accepts(value))
        return this.#describe(name, value);
    }
    return undefined;
  }

  accepts(value: unknown): boolean {
    return this.findError(value) === undefined;
  }

  #hasKnownOption(options: object): boolean {
    for (const name of this.#kinds.keys()) if (name in options) return true;
    return false;
  }

  #describe(name: string, value: unknown): string | undefined {
    const kind = this.#kinds.get(name);
    if (kind instanceof OptionRules) return kind.findError(value);
    if (kind !== undefined) {
      return `The option ${name} of ${this.#owner} must be ${kind.wanted}, not ${describeValue(value)}`;
    }
    const suggestion = suggestName(name, this.#kinds.keys());
    const advice =
      this.#advice.get(name) ??
      (suggestion ? `did you mean ${suggestion}?` : `there are ${this.#names()}`);
    return `${JSON.stringify(name)} is not an option of ${this.#owner}; ${advice}`;
  }

  #names(): string {
    return [...this.#kinds.keys()].join(", ");
  }
}

/** Without those that are null or undefined, so that defaults take their place. The same object where there are none. */
export function withoutNullish<Options extends object>(
  options: Options | null | undefined,
): Options {
  for (const name in options) {
    if ((options[name as keyof Options] ?? undefined) !== undefined) continue;
    // An instance would lose what its class gives it.
    if (!isPlain(options)) break;
    const given = { ...options };
    for (const one in given) if ((given[one] ?? undefined) === undefined) delete given[one];
    return given;
  }
  return options ?? ({} as Options);
}

/** The usual kinds. Any other is written in place: `{ wanted, accepts }`. */
export const Kind = {
  boolean: kind("true or false", (value) => typeof value === "boolean"),
  text: kind("a string", (value) => typeof value === "string"),
  /** A `false` that was passed over would make a call as somebody else. */
  secret: { ...kind("a string", (value) => typeof value === "string"), isExact: true },
  number: kind("a number", isNumber),
  bigint: kind("a bigint", (value) => typeof value === "bigint"),
  /** Infinity is one. */
  count: kind(
    "a whole number from 0",
    (value) => isNumber(value) && value >= 0 && Math.floor(value) === value,
  ),
  /** Infinity is one. */
  duration: kind("a number of milliseconds from 0", (value) => isNumber(value) && value >= 0),
  /** What is left of a time may be less than nothing. */
  timeout: kind("a number of milliseconds", isNumber),
  bytes: kind(
    "a string or bytes",
    (value) => typeof value === "string" || viewAsBytes(value) !== undefined,
  ),
  function: kind("a function", (value) => typeof value === "function"),
  object: kind("an object", isObject),
  /** By its shape: test runners bring classes of their own. */
  signal: kind(
    "an AbortSignal",
    (value) => isObject(value) && "aborted" in value && "addEventListener" in value,
  ),
  /** For what is checked where it is used. */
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

/** Also when it was made in another realm. */
function isPlain(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value);
  return (
    prototype === Object.prototype ||
    prototype === null ||
    Object.getPrototypeOf(prototype) === null
  );
}

/** The one of `known` that differs from `name` only in letter case, dashes, unit or plural. */
export function suggestName(name: string, known: Iterable<string>): string | undefined {
  const stem = stemOf(name);
  return [...known].find((one) => stemOf(one) === stem);
}

function stemOf(name: string): string {
  return name.toLowerCase().replace(/[-_]|(ms|millis|seconds|bytes|s)$/g, "");
}

/** Never the text itself, which may be a password. */
function describeValue(value: unknown): string {
  if (value instanceof Promise) return "a Promise: is an await missing?";
  return typeof value === "number" ? String(value) : typeName(value);
}
