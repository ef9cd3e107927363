// Validates an outgoing message and converts it to a form that protobufjs can encode. Every field
// value is either encoded or rejected with its path. A field can be referred to by its declared
// name, its camelCase name or its JSON name.

import { types } from "node:util";
import type protobuf from "protobufjs";
import { checkDepth, FieldMismatch, mismatch, prependPath } from "./field-mismatch.ts";
import { enumReader, scalarReader } from "./scalar-reader.ts";
import {
  anyName,
  ConvertedFields,
  isPlainObject,
  isRecord,
  type LoadedMessage,
  type PlainForm,
  plainFormOf,
  valueName,
} from "./well-known.ts";

export interface OutgoingOptions {
  readonly unknownFields: "warn" | "refuse" | "ignore";
  /**
   * If true, an object for a Struct or Value is always treated as plain data, even if it looks like
   * that message's fields.
   */
  readonly isAlwaysPlain: boolean;
}

/** Converts the value of one field. Throws a FieldMismatch if the value is invalid. */
type Reader = (value: unknown, depth: number) => unknown;

interface FieldPlan {
  readonly name: string;
  readonly read: Reader;
  /**
   * True for a google.protobuf.Value field, where null is a value. For other fields, null means
   * unset.
   */
  readonly acceptsNull: boolean;
}

/** The conversion steps for one message type, computed once. */
interface Plan {
  readonly type: protobuf.Type;
  readonly Message: new () => LoadedMessage;
  readonly fields: ReadonlyMap<string, FieldPlan>;
  /** Properties that are not fields but are allowed and ignored. */
  readonly ignored: ReadonlySet<string>;
  /** The oneofs that have several members, with the members sorted by field number. */
  readonly oneofs: readonly { readonly name: string; readonly members: readonly string[] }[];
  readonly requiredMessages: readonly string[];
  readonly plainForm: PlainForm | undefined;
  readonly isAny: boolean;
  unknownFields: OutgoingOptions["unknownFields"];
}

export class OutgoingMessages {
  readonly #options: OutgoingOptions;
  readonly #protobuf: typeof protobuf;
  readonly #plans = new Map<protobuf.Type, Plan>();

  constructor(options: OutgoingOptions, library: typeof protobuf) {
    this.#options = options;
    this.#protobuf = library;
  }

  /**
   * Converts a value to a message of `type`. A message that was already converted is returned
   * unchanged. Throws a TypeError that names the first invalid field.
   */
  read(type: protobuf.Type, input: unknown): LoadedMessage {
    try {
      return this.#message(this.#planOf(type), input, 0);
    } catch (error) {
      if (!(error instanceof FieldMismatch)) throw error;
      throw new TypeError(`${type.fullName.slice(1)}${error.path} ${error.message}`);
    }
  }

  #message(plan: Plan, value: unknown, depth: number): LoadedMessage {
    const { type, Message } = plan;
    if ((value as object | undefined)?.constructor === Message) return value as LoadedMessage;
    checkDepth(depth);
    const input = this.#fieldsOf(plan, value, depth);
    const isPlain = isPlainObject(input);
    if (!isPlain && !isRecord(input)) throw mismatch(type.name, value);
    const message: LoadedMessage = new Message();
    // A class instance may have getters and unrelated properties, so look up only the known field
    // names on it.
    for (const key of isPlain ? Object.keys(input) : namesIn(input, plan)) {
      const inner = input[key];
      const field = plan.fields.get(key);
      if (inner === undefined || (inner === null && !field?.acceptsNull)) continue;
      try {
        if (field === undefined) onUnknown(plan, key, inner);
        else if (
          key === field.name ||
          !Object.hasOwn(input, field.name) ||
          input[field.name] === undefined
        )
          message[field.name] = field.read(inner, depth);
      } catch (error) {
        throw prependPath(`.${key}`, error);
      }
    }
    checkRequiredAndOneofs(plan, message, input);
    return message;
  }

  #fieldsOf({ type, plainForm, isAny }: Plan, value: unknown, depth: number): unknown {
    if (isAny && isRecord(value) && "@type" in value) return this.#packed(type, value, depth);
    if (plainForm === undefined) return value;
    const isFields =
      value instanceof ConvertedFields ||
      (!this.#options.isAlwaysPlain && isRecord(value) && plainForm.isFields?.(value));
    const fields = isFields ? value : plainForm.toFields(value, depth);
    return fields instanceof ConvertedFields ? fields.fields : fields;
  }

  /**
   * Packs an Any from its protobuf JSON form. The fields are siblings of "@type", except that a
   * well-known type's plain value is under `value`.
   */
  #packed(
    any: protobuf.Type,
    { "@type": url, ...fields }: LoadedMessage,
    depth: number,
  ): LoadedMessage {
    const name = String(url).replace(/^.*\//, "");
    const type = any.lookup(name, this.#protobuf.Type) as protobuf.Type | null;
    if (type === null)
      throw new FieldMismatch(
        `has the @type ${JSON.stringify(name)}, which no loaded file defines`,
      );
    const isWrapped =
      "value" in fields && (type === any || plainFormOf(type.fullName) !== undefined);
    return {
      typeUrl: name === url ? `type.googleapis.com/${type.fullName.slice(1)}` : url,
      value: type
        .encode(this.#message(this.#planOf(type), isWrapped ? fields.value : fields, depth + 1))
        .finish(),
    };
  }

  #planOf(type: protobuf.Type): Plan {
    return this.#plans.get(type) ?? this.#makePlan(type);
  }

  #makePlan(type: protobuf.Type): Plan {
    const fields = new Map<string, FieldPlan>();
    const ignored = new Set(["$type", "$typeName", ...type.oneofsArray.map(({ name }) => name)]);
    for (const field of type.fieldsArray) {
      const { name, protoName = name, jsonName = name } = field;
      const acceptsNull =
        !field.repeated && !field.map && field.resolvedType?.fullName === valueName;
      const plan = { name, read: this.#readerOf(field), acceptsNull };
      for (const alias of [protoName, jsonName])
        if (!fields.has(alias) && !ignored.has(alias)) fields.set(alias, plan);
      fields.set(name, plan);
    }
    const plainForm = plainFormOf(type.fullName);
    const isAny = type.fullName === anyName;
    const plan: Plan = {
      type,
      fields,
      ignored,
      plainForm,
      isAny,
      Message: type.ctor,
      oneofs: type.oneofsArray
        .map(({ name, fieldsArray }) => ({
          name,
          members: fieldsArray.toSorted((a, b) => a.id - b.id).map((one) => one.name),
        }))
        .filter(({ members }) => members.length > 1),
      requiredMessages: type.fieldsArray
        .filter((one) => one.required && one.resolvedType instanceof this.#protobuf.Type)
        .map(({ name }) => name),
      // In an Any or a well-known type, an unknown property means that the value itself is in an
      // unsupported form. Ignoring it would lose the value.
      unknownFields: isAny || plainForm ? "refuse" : this.#options.unknownFields,
    };
    this.#plans.set(type, plan);
    return plan;
  }

  #readerOf(field: protobuf.Field): Reader {
    const { resolvedType, type } = field;
    const one: Reader =
      resolvedType instanceof this.#protobuf.Type
        ? (value, depth) => this.#message(this.#planOf(resolvedType), value, depth + 1)
        : checked(type, resolvedType ? enumReader(resolvedType) : scalarReader(type));
    if (field instanceof this.#protobuf.MapField) return mapReader(field.keyType, one);
    return field.repeated ? listReader(one) : one;
  }
}

function namesIn(instance: LoadedMessage, plan: Plan): string[] {
  return [...plan.fields.keys()].filter(
    (name) =>
      name in instance && !(name in Object.prototype && typeof instance[name] === "function"),
  );
}

function onUnknown(plan: Plan, name: string, value: unknown): void {
  if (plan.unknownFields === "ignore" || plan.ignored.has(name) || typeof value === "function")
    return;
  const { fullName, fieldsArray } = plan.type;
  const known = fieldsArray.map((field) => field.name).join(", ") || "none";
  const advice = plan.isAny ? '. Use "@type" to name the type of the packed message' : "";
  const text = `is not a field of ${fullName.slice(1)} (fields: ${known})${advice}`;
  if (plan.unknownFields === "refuse") throw new FieldMismatch(text);
  plan.unknownFields = "ignore";
  process.emitWarning(
    `${JSON.stringify(name)} ${text}. It is not sent. See the unknownFields option of loadProto`,
  );
}

function checkRequiredAndOneofs(plan: Plan, message: LoadedMessage, input: LoadedMessage): void {
  for (const name of plan.requiredMessages) {
    if (!Object.hasOwn(message, name))
      throw prependPath(`.${name}`, new FieldMismatch("is required"));
  }
  for (const { name, members } of plan.oneofs) {
    let earlier: string | undefined;
    for (const member of members) {
      if (!Object.hasOwn(message, member)) continue;
      if (earlier !== undefined)
        throw prependPath(
          `.${name}`,
          new FieldMismatch(`is a oneof, so ${earlier} and ${member} cannot both be set`),
        );
      // The last member wins. An earlier one may be dropped if it is empty, or if it is the member
      // that a received message had before the caller modified it.
      if (message[member] && input[name] !== member) earlier = member;
    }
  }
}

function checked(type: string, read: (value: unknown) => unknown): Reader {
  const advice = type === "bytes" ? "pass a Uint8Array or a base64 string" : undefined;
  return (value) => {
    const result = value === undefined || value === null ? undefined : read(value);
    if (result === undefined) throw mismatch(type, value, advice);
    return result;
  };
}

function listReader(read: Reader): Reader {
  return (value, depth) => {
    const list: unknown[] = [];
    // Treat false as an empty list, so that `condition && items` works.
    if (value === false) return list;
    if (typeof value !== "object" || !(Symbol.iterator in (value as object)))
      throw mismatch("repeated", value, "pass an array");
    try {
      for (const item of value as Iterable<unknown>) list.push(read(item, depth));
    } catch (error) {
      throw prependPath(`[${list.length}]`, error);
    }
    return list;
  };
}

/**
 * An empty prototype for map objects. It makes any string a safe key, and such objects are faster
 * than those with a null prototype.
 */
const noProperties = Object.create(null);

function mapReader(keyType: string, read: Reader): Reader {
  const readKey = checked(`a key of ${keyType}`, keyReader(keyType));
  return (value, depth) => {
    const map: LoadedMessage = Object.create(noProperties);
    if (value === false) return map;
    const asMap = !isRecord(value) && types.isMap(value) ? value : undefined;
    if (!asMap && !isRecord(value)) throw mismatch("a map", value, "pass an object or a Map");
    for (const key of asMap ? [...asMap.keys()] : Object.keys(value as object)) {
      const item = asMap ? asMap.get(key) : (value as LoadedMessage)[key as string];
      try {
        if (item !== undefined) map[readKey(key, depth) as string] = read(item, depth);
      } catch (error) {
        throw prependPath(`[${JSON.stringify(String(key))}]`, error);
      }
    }
    return map;
  };
}

/**
 * Returns a reader that converts map keys to strings, as protobufjs requires. It rejects keys such
 * as 1.5 that could collide with another key after conversion.
 */
function keyReader(type: string): (key: unknown) => unknown {
  const read = scalarReader(type);
  if (type === "string") return read;
  const form = type === "bool" ? /^(true|false|0|1)$/ : /^-?\d+$/;
  return (key) => (form.test(String(key)) && read(key) !== undefined ? String(key) : undefined);
}
