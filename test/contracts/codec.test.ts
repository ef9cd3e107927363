// The contract that every codec of the service toolkit must satisfy, and the additional guarantees
// of individual codecs.

import { assert as check, property, string, uint8Array } from "fast-check";
import { describe, expect, it } from "vitest";
import { Status, StatusError } from "../../src/base/status.ts";
import type { Codec, ProtoType } from "../../src/micro/codec/codec.ts";
import { Codecs, standardCodecs } from "../../src/micro/codec/codecs.ts";
import { SetRequest } from "../../src/wire/generated/portal.ts";

interface Sample {
  readonly value: unknown;
  readonly type?: ProtoType;
  /** A value that the codec cannot encode. `unreadable` holds bytes that it cannot decode. */
  readonly unwritable?: unknown;
  readonly unreadable?: Uint8Array;
}

const message = SetRequest.fromPartial({ key: new Uint8Array([1]), value: new Uint8Array([2, 3]) });
const proto: Sample = { value: message, type: SetRequest, unreadable: Buffer.from([0x0a, 0xff]) };
const samples: Readonly<Record<string, Sample>> = {
  "application/json": {
    value: { name: "Ann", tags: ["a", null, 1.5, true], deep: { ok: "ü€😀" } },
    unwritable: Symbol("s"),
    unreadable: Buffer.from("{"),
  },
  "application/protobuf": proto,
  "application/proto": proto,
  "application/grpc+proto": proto,
  "text/plain": { value: "grüezi 😀", unwritable: 5, unreadable: Buffer.from([0xff]) },
  "application/octet-stream": { value: Buffer.from([0, 1, 255]), unwritable: "text" },
};

function codeOf(act: () => unknown): number | undefined {
  try {
    act();
  } catch (error) {
    return error instanceof StatusError ? error.code : undefined;
  }
  return Status.OK;
}

describe.each(standardCodecs.contentTypes)("the codec for %s", (contentType) => {
  const codec = standardCodecs.of(contentType);
  const sample = samples[contentType] as Sample;

  it("round-trips a value, and returns bytes that the caller owns", () => {
    const first = codec.encode(sample.value, sample.type);
    const second = codec.encode(sample.value, sample.type);
    expect(codec.decode(first, sample.type)).toEqual(sample.value);
    first.fill(0);
    expect(codec.decode(second, sample.type)).toEqual(sample.value);
  });

  it("fails with INVALID_ARGUMENT when it cannot encode or decode", () => {
    if (sample.unwritable !== undefined) {
      expect(codeOf(() => codec.encode(sample.unwritable))).toBe(Status.INVALID_ARGUMENT);
    }
    if (sample.unreadable !== undefined) {
      const { unreadable, type } = sample;
      expect(codeOf(() => codec.decode(unreadable, type))).toBe(Status.INVALID_ARGUMENT);
    }
  });

  it("either decodes arbitrary bytes or fails with INVALID_ARGUMENT", () => {
    check(
      property(uint8Array({ maxLength: 64 }), (bytes) => {
        const code = codeOf(() => codec.decode(bytes, sample.type));
        expect([Status.OK, Status.INVALID_ARGUMENT]).toContain(code);
      }),
    );
  });
});

describe("JSON", () => {
  const json = standardCodecs.of("application/json");
  const written = (value: unknown): string => Buffer.from(json.encode(value)).toString();

  it("writes bytes as base64, bigints as digits and dates as ISO 8601", () => {
    const value = { bytes: Buffer.from("hi"), plain: new Uint8Array([1]), big: 2n ** 64n };
    expect(written(value)).toBe('{"bytes":"aGk=","plain":"AQ==","big":"18446744073709551616"}');
    const { buffer } = Uint8Array.of(1, 2, 3);
    expect(written([buffer, new DataView(buffer, 1)])).toBe('["AQID","AgM="]');
    expect(written([new Date(0)])).toBe('["1970-01-01T00:00:00.000Z"]');
    expect(written({ own: { toJSON: () => ({ big: 1n }) } })).toBe('{"own":{"big":"1"}}');
  });

  it("encodes undefined as an empty body", () => {
    expect(json.encode(undefined)).toHaveLength(0);
    expect(json.decode(new Uint8Array(0))).toBeUndefined();
  });

  it("rejects circular values and objects whose contents would be lost", () => {
    const self: Record<string, unknown> = {};
    self.left = self.right = [self, self];
    expect(() => json.encode(self)).toThrow("contains itself");
    expect(() => json.encode({ map: new Map([[1, 2]]) })).toThrow("turn it into an object");
    expect(() => json.encode({ user: Promise.resolve(1) })).toThrow("await it first");
    for (const lost of [new Error("no"), [1].values(), /x/, new WeakMap()]) {
      expect(() => json.encode([lost])).toThrow("turn it into an object");
    }
    class Empty {}
    expect(
      written([new Empty(), new URL("http://a.example"), Object(1), Object.create(null)]),
    ).toBe('[{},"http://a.example/",1,{}]');
    expect(written(Object.assign(new Error("no"), { code: 5 }))).toBe('{"code":5,"message":"no"}');
  });

  it("rejects values that would be encoded as null or as empty, and names the field", () => {
    // biome-ignore lint/suspicious/noThenProperty: query builders of database libraries are thenable
    const query = { table: "users", then() {} };

    for (const total of [Number.NaN, [1 / 0], new Date("x"), query, { toJSON: async () => 1 }]) {
      expect(() => json.encode({ total })).toThrow('(in "total")');
    }
    const proto = standardCodecs.of("application/protobuf");
    expect(() => proto.encode(Promise.resolve({}), SetRequest)).toThrow("await it first");
  });

  it("skips a byte-order mark", () => {
    expect(json.decode(Buffer.from("\ufeff[1]"))).toEqual([1]);
  });

  it("rejects __proto__ keys, including escaped ones", () => {
    for (const key of ["__proto__", "\\u005f_proto__", "__pr\\u006fto__"]) {
      const bytes = Buffer.from(`{"a":[{"${key}":{"admin":true}}]}`);
      expect(() => json.decode(bytes)).toThrow("__proto__");
    }
    expect(json.decode(Buffer.from('{"text":"\\u00e4"}'))).toEqual({ text: "ä" });
  });

  it("rejects 100,000 unclosed brackets", () => {
    expect(codeOf(() => json.decode(Buffer.from("[".repeat(100_000))))).toBe(
      Status.INVALID_ARGUMENT,
    );
  });

  it("uses the JSON form of a generated type that has one", () => {
    const type = {
      ...SetRequest,
      toJSON: (value: SetRequest) => ({ key: Buffer.from(value.key).toString("hex") }),
      fromJSON: (value: { key: string }) =>
        SetRequest.fromPartial({ key: Buffer.from(value.key, "hex") }),
    };
    const bytes = json.encode({ key: Buffer.from("k") }, type);
    expect(Buffer.from(bytes).toString()).toBe('{"key":"6b"}');
    expect(json.decode(bytes, type)).toEqual(type.fromJSON({ key: "6b" }));
  });
});

describe("the codec table", () => {
  it("ignores case and parameters in a content type, and lists the supported types on a miss", () => {
    expect(standardCodecs.find("Application/JSON; charset=utf-8")?.contentType).toBe(
      "application/json",
    );
    expect(() => standardCodecs.of("image/png")).toThrow("use one of application/json");
  });

  it("prefers an added codec to a standard one", () => {
    const upper: Codec = {
      contentType: "text/plain",
      encode: (value) => Buffer.from(String(value).toUpperCase()),
      decode: (bytes) => Buffer.from(bytes).toString(),
    };
    const more = standardCodecs.with(upper);
    expect(more).toBeInstanceOf(Codecs);
    expect(more.of("text/plain")).toBe(upper);
    expect(standardCodecs.of("text/plain")).not.toBe(upper);
  });

  it("round-trips any Unicode text as text/plain", () => {
    const text = standardCodecs.of("text/plain");
    check(
      property(string({ unit: "grapheme" }), (value) => {
        expect(text.decode(text.encode(value))).toBe(value);
      }),
    );
  });
});
