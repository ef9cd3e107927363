import { describe, expect, it, onTestFinished, vi } from "vitest";
import { type LoadProtoOptions, loadProto } from "./load-proto.ts";

const imports = ["any", "duration", "field_mask", "struct", "timestamp", "wrappers"];
const sources = {
  "all.proto": `syntax = "proto3"; package t;
    ${imports.map((name) => `import "google/protobuf/${name}.proto";`).join("")}
    message All {
      string first_name = 1; int32 small = 2; uint32 count = 3; int64 large = 4; uint64 size = 5;
      float ratio = 6; bytes data = 7; bool flag = 8; repeated string names = 9; repeated All all = 10;
      map<int32, string> by_number = 11; map<string, int64> totals = 12; repeated sint64 steps = 13;
      oneof target { string street = 14; int32 box = 15; }
      google.protobuf.Struct struct = 16; google.protobuf.Value value = 17; google.protobuf.Any any = 18;
      google.protobuf.Timestamp at = 19; google.protobuf.Duration span = 20;
      google.protobuf.Int64Value maybe = 21; google.protobuf.FieldMask mask = 22;
      map<uint64, bool> seen = 23;
    }
    message Tag { string tag_name = 1; string constructor = 2; }`,
  "old.proto": `syntax = "proto2"; package t;
    enum Mood { SAD = 1; GLAD = 2; }
    message Old {
      optional int32 page = 1 [default = 10]; optional Mood mood = 2 [default = GLAD];
      optional bytes magic = 3 [default = "abcd"]; optional int64 most = 4 [default = -5];
      optional string bare = 5;
    }
    message Holder { required Old old = 1; }`,
};

/** Returns a function that encodes a message and decodes it again. */
async function echoOf(name: string, options: LoadProtoOptions = {}) {
  const type = (await loadProto(Object.keys(sources), { sources, ...options })).message(name);
  return (input: unknown) => type.decode(type.encode(type.fromPartial(input)).finish());
}

const echo = await echoOf("t.All");
const plain = await echoOf("t.All", { wellKnown: "plain" });
const json = { name: "Ann", age: 0, no: false, none: null, tags: ["", { deep: [] }], empty: {} };

describe.each([false, true])("with keepCase %s", (keepCase) => {
  const [stringValue, typeUrl] = keepCase
    ? ["string_value", "type_url"]
    : ["stringValue", "typeUrl"];

  it("names the fields of well-known types accordingly, and accepts protobufjs's names as aliases", async () => {
    const send = await echoOf("t.All", { keepCase });
    const fields = { a: { string_value: "x" }, b: { stringValue: "y" } };
    const { struct, any } = send({ struct: { fields }, any: { [typeUrl]: "u" } });
    expect(struct.fields.a).toEqual({ [stringValue]: "x", kind: stringValue });
    expect(any).toEqual({ [typeUrl]: "u", value: Buffer.alloc(0) });
    expect([struct.fields.b.stringValue, any.type_url]).toEqual(["y", "u"]);
  });

  it("forwards a received message unchanged, directly or through JSON", async () => {
    const send = await echoOf("t.All", { keepCase });
    const received = send({
      struct: json,
      value: null,
      at: new Date(5),
      maybe: 0,
      box: 0,
      size: 2n ** 64n - 1n,
    });
    expect(send(received)).toEqual(received);
    expect(send(JSON.parse(JSON.stringify(received)))).toEqual(received);
  });

  it("round-trips plain values", async () => {
    const send = await echoOf("t.All", { keepCase, wellKnown: "plain" });
    const any = { "@type": "type.googleapis.com/google.protobuf.Struct", value: json };
    const input = {
      struct: json,
      value: [1, null],
      at: new Date(-1),
      maybe: 0n,
      mask: ["a.b"],
      any,
    };
    expect(send(input)).toMatchObject(input);
  });
});

it.each<[object, object]>([
  [{ at: new Date(1_500) }, { at: { seconds: 1n, nanos: 5e8 } }],
  [{ at: new Date(-1) }, { at: { seconds: -1n, nanos: 999e6 } }],
  [{ at: "1970-01-01T01:00:01.000000002+01:00" }, { at: { seconds: 1n, nanos: 2 } }],
  [{ span: "-1.5s" }, { span: { seconds: -1n, nanos: -5e8 } }],
  [{ maybe: 7 }, { maybe: { value: 7n } }],
  [{ struct: { fields: "all" } }, { struct: { fields: { fields: { stringValue: "all" } } } }],
  [{ value: new Date(0) }, { value: { stringValue: "1970-01-01T00:00:00.000Z" } }],
  [
    { any: { "@type": "t.Tag", tagName: "a" } },
    { any: { typeUrl: "type.googleapis.com/t.Tag", value: Buffer.from([10, 1, 97]) } },
  ],
  [{ first_name: "Ann" }, { firstName: "Ann" }],
  [{ firstName: "Ann", first_name: "Bob" }, { firstName: "Ann" }],
  [
    { byNumber: new Map([[-1, "a"]]), names: new Set(["b"]) },
    { byNumber: { "-1": "a" }, names: ["b"] },
  ],
  [
    { seen: { "12345678": true, "18446744073709551615": true } },
    { seen: { "12345678": true, "18446744073709551615": true } },
  ],
  [
    { small: 5n, large: new Date(7), flag: "false" },
    { small: 5, large: 7n, flag: false },
  ],
  [
    { large: "-9223372036854775808", steps: [-1, 2n ** 62n] },
    { large: -(2n ** 63n), steps: [-1n, 2n ** 62n] },
  ],
  [{ street: "", box: 3 }, { target: "box" }],
  [Object.create({ small: 4 }), { small: 4 }],
])("sends %o", (input, expected) => {
  expect(echo(input)).toMatchObject(expected);
});

const circle: Record<string, unknown> = {};
circle.all = [circle];

it.each<[unknown, string]>([
  [
    { all: [{}, { all: [{ small: "abc" }] }] },
    't.All.all[1].all[0].small is int32 and cannot be "abc"',
  ],
  [{ small: 2 ** 31 }, ".small is int32"],
  [{ count: -1 }, ".count is uint32"],
  [{ large: 2n ** 63n }, ".large is int64"],
  [{ size: "-1" }, ".size is uint64"],
  [{ ratio: 1e39 }, ".ratio is float"],
  [{ data: "no base64!" }, ".data is bytes"],
  [{ data: [256] }, ".data is bytes"],
  [{ names: "Ann" }, ".names is repeated"],
  [{ names: ["a", null] }, ".names[1] is string and cannot be null"],
  [{ byNumber: { one: "a" } }, '.byNumber["one"] is a key of int32'],
  [{ street: "a", box: 0 }, ".target is a oneof, so street and box cannot both be set"],
  [{ all: [new Date()] }, ".all[0] is All and cannot be a Date"],
  [{ at: 1_700_000_000 }, ".at is a Timestamp"],
  [{ at: new Date(Number.NaN) }, ".at is a Timestamp"],
  [{ span: { minutes: 5 } }, ".span.minutes is not a field"],
  [{ struct: { a: [() => 1] } }, ".struct.a[0] is a JSON value and cannot be a function"],
  [{ struct: { id: 2n ** 60n } }, ".struct.id is a JSON value"],
  [{ any: { "@type": "t.Gone" } }, '.any has the @type "t.Gone"'],
  [{ any: { tagName: "a" } }, 'Use "@type"'],
  [circle, "circular reference"],
  [{ struct: circle }, "circular reference"],
  [[{ small: 1 }], "t.All is All and cannot be an Array"],
])("rejects %o", (input, text) => {
  expect(() => echo(input)).toThrow(text);
});

it("treats keys such as __proto__ and constructor as ordinary data", async () => {
  const struct = JSON.parse('{ "fields": { "__proto__": { "stringValue": "x" } } }');
  expect(JSON.stringify(plain({ struct }).struct)).toBe(JSON.stringify(struct));
  expect((await echoOf("t.Tag"))({})).toEqual({ tagName: "", constructor: "" });
  expect(plain({ any: { typeUrl: "x/constructor" } }).any.typeUrl).toBe("x/constructor");
});

it("warns once about an unknown field, or rejects it if configured to", async () => {
  const warn = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  onTestFinished(() => warn.mockRestore());
  const send = await echoOf("t.Tag");
  for (const one of [send, send, await echoOf("t.Tag", { unknownFields: "ignore" })])
    one({ tagNmae: "a" });
  expect(warn.mock.calls).toEqual([[expect.stringContaining('"tagNmae" is not a field of t.Tag')]]);
  const strict = await echoOf("t.All", { unknownFields: "refuse" });
  expect(() => strict({ all: [{ smal: 1 }] })).toThrow("t.All.all[0].smal is not a field");
});

it("serializes 64-bit integers as JSON strings at any depth", () => {
  const received = plain({ all: [{ large: 2n ** 60n }], totals: { a: 1 }, steps: [2], maybe: 3 });
  expect(JSON.parse(JSON.stringify(received))).toMatchObject({
    all: [{ large: "1152921504606846976" }],
    totals: { a: "1" },
    steps: ["2"],
    maybe: "3",
  });
});

it("exposes proto2 defaults, but sends them only once they are set", async () => {
  const send = await echoOf("t.Old");
  const received = send({});
  expect([
    received.page,
    received.mood,
    String(received.magic),
    received.most,
    received.bare,
  ]).toEqual([10, "GLAD", "abcd", -5n, undefined]);
  expect(Object.keys(send(received))).toEqual([]);
  received.page = 0;
  expect(send(received)).toEqual({ page: 0 });
  expect(() => send({ mood: 7 })).toThrow("t.Old.mood is Mood and cannot be 7");
  const holder = await echoOf("t.Holder");
  expect(() => holder({})).toThrow("t.Holder.old is required");
});
