// Reads an untyped service config field by field. An invalid field is reported with its full path,
// such as `methodConfig[0].timeout`, its value and the expected form.

import { Status, StatusError } from "../../../base/status.ts";

export class ConfigReader {
  readonly value: Readonly<Record<string, unknown>>;
  readonly #path: string;

  /** `path` identifies the object in error messages. It is "" for the root. */
  constructor(value: unknown, path: string) {
    this.#path = path;
    const isObject = typeof value === "object" && value !== null && !Array.isArray(value);
    this.value = (isObject ? value : {}) as Readonly<Record<string, unknown>>;
    if (!isObject) this.fail("", "must be an object");
  }

  /**
   * Throws a StatusError INVALID_ARGUMENT about the field `name`, or about this object if `name` is
   * "".
   */
  fail(name: string, reason: string): never {
    const path = this.#path + (this.#path !== "" && name !== "" ? "." : "") + name;
    const text = `Cannot use the service config: ${path === "" ? "it" : path} ${reason}`;
    throw new StatusError(Status.INVALID_ARGUMENT, text);
  }

  names(): string[] {
    return Object.keys(this.value);
  }

  values(name: string): readonly unknown[] {
    const list = this.#get(name) ?? [];
    return Array.isArray(list) ? list : this.#failExpected(name, "a list");
  }

  /** Returns a reader for each object in a list field. A missing field counts as an empty list. */
  list(name: string): ConfigReader[] {
    return this.values(name).map((item, i) => new ConfigReader(item, `${this.#join(name)}[${i}]`));
  }

  object(name: string): ConfigReader | undefined {
    const value = this.#get(name);
    return value === undefined ? undefined : new ConfigReader(value, this.#join(name));
  }

  text(name: string): string | undefined {
    const value = this.#get(name);
    if (value === undefined || typeof value === "string") return value;
    return this.#failExpected(name, "a string");
  }

  boolean(name: string): boolean | undefined {
    const value = this.#get(name);
    if (value === undefined || typeof value === "boolean") return value;
    return this.#failExpected(name, "true or false");
  }

  number(name: string, min: number, max = Number.MAX_VALUE): number {
    const value = this.#get(name);
    if (typeof value === "number" && value >= min && value <= max) return value;
    const range = max === Number.MAX_VALUE ? `of at least ${min}` : `between ${min} and ${max}`;
    return this.#failExpected(name, `a number ${range}`);
  }

  count(name: string, min: number): number {
    const value = this.#get(name);
    if (Number.isSafeInteger(value) && (value as number) >= min) return value as number;
    return this.#failExpected(name, `an integer of at least ${min}`);
  }

  /**
   * Reads a byte count. It may be a string, because protobuf's JSON mapping writes 64-bit integers
   * as strings.
   */
  bytes(name: string): number | undefined {
    const value = this.#get(name);
    if (value === undefined) return undefined;
    const bytes = typeof value === "string" && /^\d+$/.test(value) ? Number(value) : value;
    if (Number.isSafeInteger(bytes) && (bytes as number) >= 0) return bytes as number;
    return this.#failExpected(name, "a number of bytes");
  }

  durationMs(name: string): number | undefined {
    const value = this.#get(name);
    if (value === undefined) return undefined;
    const match = typeof value === "string" && /^(\d{0,12}(?:\.\d{0,9})?)s$/.exec(value);
    const seconds = match && match[1] !== "" && match[1] !== "." ? Number(match[1]) : Number.NaN;
    return Number.isNaN(seconds)
      ? this.#failExpected(name, 'a duration such as "1.5s"')
      : seconds * 1_000;
  }

  /** Reads a required duration that must be greater than zero. */
  delayMs(name: string): number {
    return this.durationMs(name) || this.#failExpected(name, 'a positive duration such as "1.5s"');
  }

  #get(name: string): unknown {
    // Generated JSON often uses null for an unset field.
    return Object.hasOwn(this.value, name) ? (this.value[name] ?? undefined) : undefined;
  }

  #join(name: string): string {
    return this.#path === "" ? name : `${this.#path}.${name}`;
  }

  #failExpected(name: string, expected: string): never {
    const value = this.#get(name);
    const found = value === undefined ? "is missing" : `is ${JSON.stringify(value)}`;
    return this.fail(name, `${found}, but must be ${expected}`);
  }
}
