// Tests that a visitor's text cannot leave its field in the request log.
import { expect, test } from "vitest";
import { formatRequestLine, parseRequestLine } from "./request-lines.ts";

const numbers = { status: 200, latencyMs: 3, bytes: 5 };

test("every character becomes printable ASCII, and can be recovered from its own field", () => {
  const text = `${String.fromCharCode(...Array(256).keys())}\u202e\ud800 failed: \\x41`;
  const fields = {
    host: text,
    method: text,
    path: text,
    visitor: text,
    instance: text,
    cause: text,
  };
  const line = formatRequestLine({ at: 0, ...numbers, ...fields });
  expect(line).toMatch(/^[ -~]+\n$/);
  const decode = (_: string, value: unknown) =>
    typeof value === "string"
      ? value.replace(/\\x..|\\u..../g, (it) => String.fromCharCode(Number(`0x${it.slice(2)}`)))
      : value;
  expect(JSON.parse(JSON.stringify(parseRequestLine(line)), decode)).toEqual({
    ...numbers,
    ...fields,
  });
});

test("empty fields and an unknown status keep their columns", () => {
  const record = { ...numbers, status: 0, host: "", method: "", path: "", visitor: "" };
  const line = formatRequestLine({ at: 0, ...record });
  expect(line).toBe("- - - - 3ms 5B - -\n");
  expect(parseRequestLine(line)).toEqual(record);
});
