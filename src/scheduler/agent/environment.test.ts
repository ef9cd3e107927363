import { expect, test } from "vitest";
import { workerSpecSchema } from "../model/worker-spec.ts";
import { resolveVariables } from "./environment.ts";

const service = { name: "web", run: { command: ["sleep", 5] } };

function resolve(fields: object, value = Buffer.alloc(0)) {
  const entries = [{ key: "word", value, createRevision: 1, modRevision: 1 }];
  return resolveVariables(workerSpecSchema.parse({ ...service, ...fields }), {
    readKeys: async () => ({ revision: 1, entries }),
  });
}

test("converts numbers and booleans to strings, and rejects numbers that have lost precision", async () => {
  expect(await resolve({ environment: { PORT: 3000, DEBUG: false } })).toEqual({
    PORT: "3000",
    DEBUG: "false",
  });
  expect(() => resolve({ environment: { ID: 2 ** 60 } })).toThrow(/in quotes/);
});

test("rejects a value that is not UTF-8 and names its key", async () => {
  const saved = (encoding: BufferEncoding) =>
    resolve({ secrets: { WORD: "word" } }, Buffer.from("données", encoding));
  expect(await saved("utf8")).toEqual({ WORD: "données" });
  await expect(saved("latin1")).rejects.toThrow(/key word .* is not UTF-8/);
  await expect(saved("utf16le")).rejects.toThrow(/UTF-16/);
});

test("the message for a missing key quotes the command in backticks, so that the CLI can adapt it", async () => {
  const waiting = resolve({ secrets: { WORD: "other" } });
  await expect(waiting).rejects.toThrow("`portal put other VALUE`");
});
