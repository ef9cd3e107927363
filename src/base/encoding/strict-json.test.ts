import { expect, test } from "vitest";
import { toJson } from "./strict-json.ts";

test("typed arrays of numbers are written as arrays", () => {
  const value = [new Float64Array([1.5, 2]), new BigInt64Array([3n]), new Int16Array(0)];
  expect(toJson(value)).toBe('[[1.5,2],["3"],[]]');
  expect(() => toJson({ sums: new Float32Array([Number.NaN]) })).toThrow('(in "sums")');
});

test("an error is written as its fields and message, unless it has toJSON", () => {
  const error = Object.assign(new Error("no such file"), { code: "ENOENT" });
  expect(toJson({ error })).toBe('{"error":{"code":"ENOENT","message":"no such file"}}');
  expect(toJson(Object.assign(error, { toJSON: () => "hidden" }))).toBe('"hidden"');
});
