// Turns a graph of objects into a short string and back. The string is both the identity of a state
// and its only stored form. The codec visits every enumerable field, so it needs no list of the
// core's fields and cannot miss a new one.
//
// Class instances, and the plain objects in their fields, keep their identity within a graph. All
// other objects are values, so the graph must not rely on two references to one of them. Maps and sets
// are sorted. Byte arrays must be immutable. Functions, and frozen objects in the fields of instances,
// are compared by reference.

import { assert } from "../../src/base/assert.ts";

type Fields = Record<string, unknown>;

interface Shape {
  readonly names: readonly string[];
  readonly code: number;
  valuesOf(object: Fields): unknown[];
}

/** Codes below `array` are small integers. From `firstConstant` on, they name constants and shapes. */
const Code = { array: 32, map: 33, set: 34, reference: 35, firstConstant: 36 } as const;
const maxCodes = 0x7fff;

export class ObjectCodec {
  /** The shapes by prototype, which is undefined for the objects without an identity. */
  readonly #shapes = new Map<object | undefined, Shape[]>();
  /** The meaning of each code from `firstConstant` on. */
  readonly #readers: (() => unknown)[] = [() => undefined, () => false, () => true];
  readonly #constants = new Map<unknown, number>();
  readonly #byteArrays = new Map<string, number>();
  readonly #knownByteArrays = new WeakMap<Uint8Array, number>();
  readonly #output = Buffer.alloc(65_536);
  #input = "";
  #at = 0;
  #instances: unknown[] = [];

  encode(value: unknown): string {
    this.#at = 0;
    this.#instances = [];
    this.#write(value);
    assert(this.#at <= this.#output.length, "a state is too large to encode");
    return this.#output.toString("latin1", 0, this.#at);
  }

  decode<Value>(text: string): Value {
    this.#input = text;
    this.#at = 0;
    this.#instances = [];
    return this.#read() as Value;
  }

  #write(value: unknown, isField = false): void {
    if (typeof value === "number" && (value & 31) === value) this.#put(value);
    else if (value === undefined) this.#put(Code.firstConstant);
    else if (typeof value === "boolean") this.#put(Code.firstConstant + (value ? 2 : 1));
    else if (Array.isArray(value)) this.#writeList(Code.array, value);
    else if (typeof value !== "object" || value === null || (isField && Object.isFrozen(value)))
      this.#put(this.#constants.get(value) ?? this.#addConstant(this.#constants, value, value));
    else if (value instanceof Uint8Array) this.#put(this.#codeOfBytes(value));
    else if (value instanceof Set) this.#writeList(Code.set, [...value].sort(compare));
    else if (value instanceof Map) {
      const keys = [...value.keys()].sort(compare);
      this.#writeList(Code.map, keys);
      for (const key of keys) this.#write(value.get(key));
    } else this.#writeObject(value as Fields, isField);
  }

  #writeList(code: number, items: readonly unknown[]): void {
    this.#put(code);
    this.#put(items.length);
    for (const item of items) this.#write(item);
  }

  #writeObject(object: Fields, isField: boolean): void {
    const isInstance = Object.getPrototypeOf(object) !== Object.prototype;
    const prototype = isInstance || isField ? Object.getPrototypeOf(object) : undefined;
    if (prototype) {
      const known = this.#instances.indexOf(object);
      if (known >= 0) {
        this.#put(Code.reference);
        this.#put(known);
        return;
      }
      this.#instances.push(object);
    }
    const shape = this.#shapeOf(prototype, Object.keys(object));
    this.#put(shape.code);
    for (const value of shape.valuesOf(object)) this.#write(value, isInstance);
  }

  #shapeOf(prototype: object | undefined, names: readonly string[]): Shape {
    let shapes = this.#shapes.get(prototype);
    if (shapes === undefined) {
      shapes = [];
      this.#shapes.set(prototype, shapes);
    }
    for (const shape of shapes) if (areEqual(shape.names, names)) return shape;
    const loads = names.map((name) => `object[${JSON.stringify(name)}]`);
    const valuesOf = new Function("object", `return [${loads}];`) as Shape["valuesOf"];
    const shape = { names, valuesOf, code: this.#addReader(this.#readerOf(prototype, names)) };
    shapes.push(shape);
    return shape;
  }

  /** Compiles a function for each shape, so that its stores are monomorphic. */
  #readerOf(prototype: object | undefined, names: readonly string[]): () => unknown {
    const stores = names.map((name) => `this[${JSON.stringify(name)}] = read();`).join("");
    const make = new Function("read", "instances", `instances?.push(this);${stores}`);
    make.prototype = prototype ?? Object.prototype;
    const Make = make as new (read: () => unknown, instances?: unknown[]) => unknown;
    const read = () => this.#read();
    if (prototype === undefined) return () => new Make(read);
    return () => new Make(read, this.#instances);
  }

  #codeOfBytes(bytes: Uint8Array): number {
    let code = this.#knownByteArrays.get(bytes);
    if (code !== undefined) return code;
    const text = Buffer.from(bytes).toString("latin1");
    code = this.#byteArrays.get(text) ?? this.#addConstant(this.#byteArrays, text, bytes);
    if ((this.#readers[code - Code.firstConstant] as () => unknown)() === bytes)
      this.#knownByteArrays.set(bytes, code);
    return code;
  }

  #addConstant<Key>(codes: Map<Key, number>, key: Key, value: unknown): number {
    const code = this.#addReader(() => value);
    codes.set(key, code);
    return code;
  }

  #addReader(reader: () => unknown): number {
    const code = Code.firstConstant + this.#readers.push(reader) - 1;
    assert(code <= maxCodes, "the states contain too many distinct constants");
    return code;
  }

  #put(code: number): void {
    if (code >= 0x80) this.#output[this.#at++] = 0x80 | (code >> 8);
    this.#output[this.#at++] = code & 0xff;
  }

  #take(): number {
    const first = this.#input.charCodeAt(this.#at++);
    return first < 0x80 ? first : ((first & 0x7f) << 8) | this.#input.charCodeAt(this.#at++);
  }

  #read(): unknown {
    const code = this.#take();
    if (code < Code.array) return code;
    if (code >= Code.firstConstant)
      return (this.#readers[code - Code.firstConstant] as () => unknown)();
    if (code === Code.reference) return this.#instances[this.#take()];
    const items: unknown[] = [];
    for (let left = this.#take(); left > 0; left--) items.push(this.#read());
    if (code === Code.array) return items;
    if (code === Code.set) return new Set(items);
    const map = new Map<unknown, unknown>();
    for (const key of items) map.set(key, this.#read());
    return map;
  }
}

function areEqual(a: readonly string[], b: readonly string[]): boolean {
  if (a.length !== b.length) return false;
  for (let at = 0; at < a.length; at++) if (a[at] !== b[at]) return false;
  return true;
}

function compare(a: number | bigint, b: number | bigint): number {
  return a < b ? -1 : 1;
}
