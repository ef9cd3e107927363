import { expect, test } from "vitest";
import { StatusError } from "../../../base/status.ts";
import { ChunkedBody } from "./chunked-body.ts";

function decode(text: string, readBytes: number) {
  const body = new ChunkedBody();
  const bytes = Buffer.from(text);
  const parts: Buffer[] = [];
  for (let at = 0; at < bytes.length; at += readBytes)
    parts.push(body.decode(bytes, at, Math.min(bytes.length, at + readBytes)));
  bytes.fill(0);
  return { data: String(Buffer.concat(parts)), isComplete: body.isComplete };
}

test("returns a copy of the data wherever the reads end", () => {
  const text = "3\r\nabc\r\n0000000B\r\n0\r\n\r\n123456\r\na;name=value\r\n0123456789\r\n";
  for (let readBytes = 1; readBytes <= text.length; readBytes++) {
    const data = "abc0\r\n\r\n1234560123456789";
    expect(decode(text, readBytes)).toEqual({ data, isComplete: false });
    expect(decode(`${text}0\r\n\r\nrest`, readBytes)).toEqual({ data, isComplete: true });
  }
});

test.each([
  ["a missing size", "\r\nabc"],
  ["a size that is not hexadecimal", "g\r\nabc"],
  ["an enormous size", `${"f".repeat(16)}\r\n`],
  ["data beyond the size", "2\r\nabc\r\n"],
  ["an endless extension", `1;${"x".repeat(5000)}`],
])("rejects %s", (_, text) => {
  expect(() => decode(text, 7)).toThrow(StatusError);
});
