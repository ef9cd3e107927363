import { type } from "arktype";
import * as v from "valibot";
import { expect, test } from "vitest";
import { z } from "zod";
import { logTo } from "../../base/log/text-log.ts";
import { Config } from "./config.ts";
import { fromEnvironment } from "./sources.ts";

const log = logTo({ warn() {}, error() {} });
const schema = z.object({
  maxItems: z.number().max(9).optional(),
  ports: z.array(z.number()).optional(),
  db: z.object({ host: z.string(), poolSize: z.number().optional() }).optional(),
});

const originsIn = (error: unknown) => String(error).match(/(?<=\(the variable ).*?(?=\))/g) ?? [];

test.each<[string, Record<string, string>, string[]]>([
  ["an invalid value", { MAX_ITEMS: "10", DB_HOST: "a" }, ["MAX_ITEMS sets maxItems"]],
  ["an invalid item", { PORTS: "1,x" }, ["PORTS sets ports"]],
  ["a value in a group", { DB_HOST: "a", DB_POOL_SIZE: "x" }, ["DB_POOL_SIZE sets db.poolSize"]],
  ["an incomplete group", { HOME: "/", DB_POOL_SIZE: "5" }, ["DB_POOL_SIZE sets db.poolSize"]],
  ["a group in the place of a value", { PORTS_HTTP: "80" }, ["PORTS_HTTP sets ports.http"]],
  ["each issue", { MAX_ITEMS: "x", DB: "x" }, ["MAX_ITEMS sets maxItems", "DB sets db"]],
])("an error names the variable behind %s", async (_, variables, origins) => {
  const sources = [fromEnvironment("", variables)];
  expect(await Config.open(sources, { schema, log }).catch(originsIn)).toEqual(origins);
  const config = await Config.open(sources, { log });
  expect(() => config.get("", schema)).toThrow(origins[0]);
});

test.each(
  Object.entries({
    valibot: v.object({ http: v.object({ maxSize: v.number() }) }),
    arktype: type({ http: { maxSize: "number" } }),
  }),
)("names the variable behind an issue of %s", async (_, schema) => {
  const opened = Config.open([fromEnvironment("A_", { A_HTTP_MAX_SIZE: "x" })], { schema, log });
  await expect(opened).rejects.toThrow(/http\.maxSize: .*number.*A_HTTP_MAX_SIZE sets http/);
});

test("the error of a single read names its variable, but not its value or its neighbours", async () => {
  const variables = { A_HTTP_PORT: "1", A_HTTP_MAX_SIZE: "secret" };
  const config = await Config.open([fromEnvironment("A_", variables)], { log });
  const read = (path: string) => () => config.get(path, z.number());
  expect(read("http.maxSize")).toThrow("(the variable A_HTTP_MAX_SIZE sets http.maxSize)");
  expect(read("http.maxSize")).not.toThrow("secret");
  expect(read("http.timeout")).toThrow(/received undefined$/);
});

test("an error does not name a variable that is valid, or that a later source overrides", async () => {
  const variables = fromEnvironment("A_", { A_MAX_ITEMS: "1", A_DB_HOST: "a" });
  const sources = [variables, { maxItems: 10, db: { poolSize: "" } }];
  expect(await Config.open(sources, { schema, log }).catch(originsIn)).toEqual([]);
});
