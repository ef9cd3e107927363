import { BinaryWriter } from "@bufbuild/protobuf/wire";
import { expect, it } from "vitest";
import { SpareWriter } from "./spare-writer.ts";

class OfAnotherCopy extends BinaryWriter {}

it.each([BinaryWriter, OfAnotherCopy])("reuses one $name until a message is large", (Writer) => {
  const used = new Set<BinaryWriter>();
  const encode = (text: string, writer = new Writer()) => {
    used.add(writer);
    return writer.raw(Buffer.from(text));
  };
  const spare = new SpareWriter();
  const texts = ["one", "", "three", "x".repeat(5_000), "five"];
  const written = texts.map((text) => spare.bytesOf({ encode }, text));
  expect(written.map((bytes) => Buffer.from(bytes).toString())).toEqual(texts);
  expect(used.size).toBe(2);
});
