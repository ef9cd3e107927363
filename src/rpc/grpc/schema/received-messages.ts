// Decodes messages into plain objects. A field that is absent on the wire gets its default value,
// unless it has explicit presence (optional fields, messages and oneof members). Those are left
// unset, so that forwarding a received message does not change it.

import type protobuf from "protobufjs";
import { checkDepth } from "./field-mismatch.ts";
import { anyName, type LoadedMessage, plainFormOf } from "./well-known.ts";

export interface ReceivedOptions {
  readonly longs: "bigint" | "number" | "string";
  readonly namesEnums: boolean;
  /** If true, well-known types are converted to plain values. */
  readonly isAlwaysPlain: boolean;
}

/** The conversion steps for one message type, computed once. */
interface Plan {
  readonly defaults: (readonly [field: string, value: unknown])[];
  /**
   * Non-enumerable properties to define where the message has no value of that name. They can be
   * read but are not sent.
   */
  readonly nonEnumerable: (readonly [name: string, PropertyDescriptor])[];
  readonly messages: protobuf.Field[];
  readonly toPlain: ((message: LoadedMessage, depth: number) => unknown) | undefined;
}

export class ReceivedMessages {
  readonly #options: ReceivedOptions;
  readonly #protobuf: typeof protobuf;
  readonly #longOf: (digits: string) => unknown;
  readonly #conversion: protobuf.IConversionOptions;
  readonly #plans = new Map<protobuf.Type, Plan>();

  constructor(settings: ReceivedOptions, library: typeof protobuf) {
    this.#options = settings;
    this.#protobuf = library;
    const longs = { bigint: BigInt, number: Number, string: String }[settings.longs];
    this.#longOf = longs;
    this.#conversion = {
      longs,
      ...(settings.namesEnums && { enums: String }),
      arrays: true,
      objects: true,
      oneofs: true,
    };
  }

  /** Decodes a message. Throws if the bytes are not a valid message of that type. */
  decode(type: protobuf.Type, bytes: Uint8Array, depth = 0): LoadedMessage {
    checkDepth(depth);
    return this.#complete(
      type,
      type.toObject(type.decode(bytes), this.#conversion),
      depth,
    ) as LoadedMessage;
  }

  #complete(type: protobuf.Type, message: LoadedMessage, depth: number): unknown {
    const { defaults, nonEnumerable, messages, toPlain } =
      this.#plans.get(type) ?? this.#makePlan(type);
    for (const [name, value] of defaults) if (isMissing(message[name])) message[name] = value;
    for (const { name, repeated, map, resolvedType } of messages) {
      const value = message[name];
      const inner = resolvedType as protobuf.Type;
      if (isMissing(value)) continue;
      if (!repeated && !map) message[name] = this.#complete(inner, value, depth + 1);
      else if (repeated)
        for (let at = 0; at < value.length; at++)
          value[at] = this.#complete(inner, value[at], depth + 1);
      else
        for (const key of Object.keys(value))
          value[key] = this.#complete(inner, value[key], depth + 1);
    }
    if (toPlain !== undefined) return toPlain(message, depth);
    for (const [name, property] of nonEnumerable)
      if (isMissing(message[name])) Object.defineProperty(message, name, property);
    return message;
  }

  #makePlan(type: protobuf.Type): Plan {
    const plan: Plan = {
      defaults: [],
      nonEnumerable: [],
      messages: [],
      toPlain: this.#plainOf(type),
    };
    for (const field of type.fieldsArray) {
      const { name, options = {} } = field;
      if (field.resolvedType instanceof this.#protobuf.Type) plan.messages.push(field);
      else if (!field.map && !field.repeated && !field.hasPresence)
        plan.defaults.push([name, this.#defaultOf(field)]);
      else if (options.default !== undefined && field.partOf === null)
        plan.nonEnumerable.push([name, defaultProperty(name, this.#defaultOf(field))]);
      if (options.secondName !== undefined)
        plan.nonEnumerable.push([options.secondName, aliasProperty(name)]);
    }
    const isLong = ({ long, resolvedType }: protobuf.Field) =>
      long || /^U?Int64Value$/.test(resolvedType?.name ?? "");
    if (this.#options.longs === "bigint" && type.fieldsArray.some(isLong))
      plan.nonEnumerable.push(["toJSON", jsonProperty]);
    this.#plans.set(type, plan);
    return plan;
  }

  #plainOf(type: protobuf.Type): Plan["toPlain"] {
    if (!this.#options.isAlwaysPlain) return undefined;
    if (type.fullName !== anyName) return plainFormOf(type.fullName)?.toPlain;
    return (any, depth) => {
      const url: string = any.typeUrl ?? any.type_url;
      const inner = this.#typeNamed(url.slice(url.lastIndexOf("/") + 1), type.root);
      if (inner === undefined) return any;
      const value = this.decode(inner, any.value, depth + 1);
      if (inner !== type && plainFormOf(inner.fullName) === undefined)
        return Object.assign(value, { "@type": url });
      return Object.defineProperty({ "@type": url, value }, "toJSON", jsonProperty);
    };
  }

  /**
   * Finds a type by its full name. This avoids `lookup`, which caches every name, because these
   * names come from the peer.
   */
  #typeNamed(name: string, root: protobuf.Root): protobuf.Type | undefined {
    let found: protobuf.ReflectionObject | null = root;
    for (const part of name.split(".", maxNameParts))
      found = found instanceof this.#protobuf.Namespace ? found.get(part) : null;
    return found instanceof this.#protobuf.Type ? found : undefined;
  }

  #defaultOf(field: protobuf.Field): unknown {
    if (field.long) return this.#longOf(String(field.typeDefault));
    // Use the declared default directly, because protobufjs would decode it as base64.
    if (field.bytes) return Buffer.from(field.options?.default ?? "");
    if (this.#options.namesEnums && field.resolvedType instanceof this.#protobuf.Enum) {
      return field.resolvedType.valuesById[field.typeDefault];
    }
    return field.typeDefault;
  }
}

const maxNameParts = 100;

/**
 * Returns true if a field has no value. A field with a name such as `constructor` finds an
 * inherited function, which counts as missing.
 */
function isMissing(value: unknown): boolean {
  return value === undefined || typeof value === "function";
}

function defaultProperty(name: string, declared: unknown): PropertyDescriptor {
  return {
    configurable: true,
    get: () => declared,
    set(value) {
      Object.defineProperty(this, name, { value, enumerable: true, writable: true });
    },
  };
}

function aliasProperty(name: string): PropertyDescriptor {
  return {
    configurable: true,
    get(this: LoadedMessage) {
      return this[name];
    },
    set(this: LoadedMessage, value) {
      this[name] = value;
    },
  };
}

/**
 * A `toJSON` method that converts bigints, which JSON.stringify rejects, to strings. This matches
 * protobuf's JSON mapping, and the strings can be sent again.
 */
const jsonProperty: PropertyDescriptor = {
  configurable: true,
  writable: true,
  value(this: LoadedMessage) {
    return mapValues(this, (value) => {
      if (Array.isArray(value)) return value.map(withoutBigint);
      const isMapOfLongs =
        typeof value === "object" &&
        value !== null &&
        !("toJSON" in value && typeof value.toJSON === "function") &&
        !ArrayBuffer.isView(value);
      return isMapOfLongs ? mapValues(value, withoutBigint) : withoutBigint(value);
    });
  },
};

function withoutBigint(value: unknown): unknown {
  return typeof value === "bigint" ? String(value) : value;
}

function mapValues(object: object, convert: (value: unknown) => unknown): LoadedMessage {
  return Object.fromEntries(Object.entries(object).map(([name, value]) => [name, convert(value)]));
}
