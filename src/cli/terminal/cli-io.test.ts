import { Readable } from "node:stream";
import { expect, test } from "vitest";
import { readLines } from "./cli-io.ts";

const linesOf = (bytes: Buffer) =>
  Readable.from(readLines(Readable.from([...bytes].map((byte) => Buffer.of(byte))))).toArray();

test("reads piped lines in UTF-8 or UTF-16, and rejects a legacy code page", async () => {
  const text = "\uFEFFput clé 1\r\nget clé";
  const wide = Buffer.from(text, "utf16le");
  for (const bytes of [Buffer.from(text), wide, Buffer.from(wide).swap16()]) {
    expect(await linesOf(bytes)).toEqual(["put clé 1", "get clé"]);
  }
  await expect(linesOf(Buffer.from("del clé", "latin1"))).rejects.toThrow("not UTF-8");
});
