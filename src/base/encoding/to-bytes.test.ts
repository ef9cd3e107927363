import { expect, it } from "vitest";
import { toBytes } from "./to-bytes.ts";

it("converts strings and every binary type to bytes", () => {
  const memory = Uint8Array.of(9, 1, 2, 9);
  const forms = [
    "\u0001\u0002",
    Buffer.from([1, 2]),
    memory.subarray(1, 3),
    new DataView(memory.buffer, 1, 2),
    memory.slice(1, 3).buffer,
    new Int8Array(memory.buffer, 1, 2),
  ];
  for (const form of forms) expect([...toBytes(form, "")]).toEqual([1, 2]);
  expect(toBytes("", "")).toHaveLength(0);
  expect([...toBytes("50000000", "")]).toEqual([...Buffer.from("50000000")]);
});

it("rejects other types and names the type in the error", () => {
  const others = { "a number": 5, null: null, undefined: undefined, "an Array": [1] };
  const more = {
    "an Object": { value: "x" },
    "a Promise": Promise.resolve("x"),
    "a boolean": true,
  };
  for (const [name, value] of Object.entries({ ...others, ...more })) {
    expect(() => toBytes(value, "Cannot write ann")).toThrow(
      `Cannot write ann: its value is ${name}; pass a string, or bytes`,
    );
  }
});
