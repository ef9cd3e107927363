import * as protobuf from "@bufbuild/protobuf";
import {
  FileDescriptorProtoSchema,
  file_google_protobuf_descriptor,
  StructSchema,
} from "@bufbuild/protobuf/wkt";
import fc from "fast-check";
import { expect, it } from "vitest";
import { scaled } from "../../test/support/length.ts";
import { serviceOf } from "../rpc/grpc/schema/service-of.ts";
import { MessageEncoder } from "../rpc/grpc/typed-messages.ts";
import { messageWriter } from "./message-writer.ts";

const { create, fromBinary, toBinary } = protobuf;
const int32 = fc.integer();
const int64 = fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n);
const uint64 = fc.bigInt(0n, 2n ** 64n - 1n);
/** Value generators by protobuf type number. 11 is a message, and 14 is an enum. */
const values: Record<number, fc.Arbitrary<unknown>> = {
  1: fc.double(),
  2: fc.float(),
  3: int64,
  4: uint64,
  5: int32,
  6: uint64,
  7: fc.nat(),
  8: fc.boolean(),
  9: fc.string({ unit: "binary" }),
  12: fc.uint8Array(),
  13: fc.nat(),
  11: fc.constantFrom({}, { one9: "0", one1: -0, many11: [{ one9: "x".repeat(900) }] }),
  14: fc.nat(1),
  15: int32,
  16: int64,
  17: int32,
  18: int64,
};
const types = Object.keys(values).map(Number);

/** Returns a message type that has every field type as a singular, a repeated and a oneof field. */
function everything(syntax: string) {
  const field = types.flatMap((type) => {
    const kind = {
      type,
      label: 1,
      ...(type === 11 && { typeName: ".All" }),
      ...(type === 14 && { typeName: ".E" }),
    };
    return [
      { ...kind, name: `one${type}`, number: type },
      { ...kind, name: `many${type}`, number: 100 + type, label: 3 },
      { ...kind, name: `or${type}`, number: 50 + type, oneofIndex: 0 },
    ];
  });
  const file = create(FileDescriptorProtoSchema, {
    name: "all.proto",
    syntax,
    messageType: [{ name: "All", field, oneofDecl: [{ name: "choice" }] }],
    enumType: [{ name: "E", value: ["A", "B"].map((name, number) => ({ name, number })) }],
  });
  return protobuf
    .createFileRegistry(file, () => undefined)
    .getMessage("All") as protobuf.DescMessage;
}

/** Returns an encoder. `counts.byPackage` counts the messages that fell back to `toBinary`. */
function encoderOf(input: protobuf.DescMessage) {
  const counts = { byPackage: 0 };
  const counted: typeof toBinary = (schema, message) => {
    counts.byPackage++;
    return toBinary(schema, message);
  };
  const ask = { name: "Ask", methodKind: "unary", input, output: input } as const;
  const whole = { ...protobuf, __esModule: true, toBinary: counted };
  const { methods } = serviceOf({ typeName: "S", file: input.file, method: { ask } }, whole);
  return { counts, encoder: new MessageEncoder(methods.ask.requestType) };
}

const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString("hex");

it.each(["proto2", "proto3"])("produces the same bytes as toBinary: %s", (syntax) => {
  const schema = everything(syntax);
  const { counts, encoder } = encoderOf(schema);
  const entries = Object.entries(values);
  const fields: Record<string, fc.Arbitrary<unknown>> = {
    choice: fc.oneof(
      ...entries.map(([type, one]) => one.map((value) => ({ case: `or${type}`, value }))),
    ),
  };
  for (const [type, one] of entries)
    Object.assign(fields, { [`one${type}`]: one, [`many${type}`]: fc.array(one) });
  const messages = fc.array(fc.record(fields, { requiredKeys: [] }), { maxLength: 3 });
  const property = fc.property(messages, (some) => {
    const written = some.map((one) => encoder.encode(one));
    expect(written.map(hex)).toEqual(some.map((one) => hex(toBinary(schema, create(schema, one)))));
  });
  fc.assert(property, { numRuns: scaled(100), seed: 1 });
  expect(counts.byPackage).toBe(0);
});

it("keeps unknown fields and leaves unsupported types to toBinary", () => {
  const schema = FileDescriptorProtoSchema;
  const bytes = Buffer.concat([
    toBinary(schema, file_google_protobuf_descriptor.proto),
    Buffer.from("f80701", "hex"),
  ]);
  expect(hex(encoderOf(schema).encoder.encode(fromBinary(schema, bytes)))).toBe(hex(bytes));
  expect(messageWriter(StructSchema)).toBeUndefined();
});

it("allocates small messages from the pool, and a failed message does not affect the next", () => {
  const { encoder } = encoderOf(everything("proto3"));
  expect(Buffer.isBuffer(encoder.encode({ one5: 1 }))).toBe(true);
  expect(() => encoder.encode({ one5: 1, one11: { one7: -1 } })).toThrow("All.one7");
  expect(hex(encoder.encode({ one5: 2 }))).toBe("2802");
});
