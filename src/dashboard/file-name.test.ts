import { expect, test } from "vitest";
import { keyText } from "../operations/key-files/key-text.ts";
import { fileNameOf } from "./file-name.ts";

test.each([
  ["app/config.yaml", "config.yaml"],
  ["app/größe/", "größe"],
  ["a/..", "value"],
  ["..\\..\\.bashrc", "_.._.bashrc"],
  ["photo\u202egnp.exe", "photo_gnp.exe"],
  ['x"\r\nSet-Cookie: a=b', "x_Set-Cookie_a_b"],
  ["-rf", "rf"],
  ["dev/NUL.txt", "_NUL.txt"],
  [`${"x".repeat(300)}.json`, `${"x".repeat(55)}.json`],
])("names the file of the key %j", (key, name) => {
  expect(fileNameOf(keyText(Buffer.from(key)))).toBe(name);
});
