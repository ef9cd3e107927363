import type { StandardSchemaV1 } from "@standard-schema/spec";
import { type } from "arktype";
import * as v from "valibot";
import { expect, test } from "vitest";
import { z } from "zod";
import { z as z3 } from "zod/v3";
import { logTo } from "../../base/log/text-log.ts";
import { Config } from "./config.ts";
import { layerOf } from "./config-tree.ts";
import { fromEnvironment, fromFlags, type SourceListener } from "./sources.ts";

const env = (variables: Record<string, string>) => fromEnvironment("A_", variables);

async function open(sources: Parameters<typeof Config.open>[0], schema?: StandardSchemaV1) {
  const warnings: string[] = [];
  const warn = (line: string) => void warnings.push(line);
  const log = logTo({ warn, error: warn });
  const config = await Config.open(sources, { log, ...(schema && { schema }) });
  return { config, tree: config.get(""), warnings };
}

test.each(
  Object.entries({
    zod: z
      .strictObject({
        dbUrl: z.string().default("dev"),
        http: z.object({ maxSize: z.int(), isOn: z.boolean() }).optional(),
        ports: z.array(z.number()),
      })
      .transform((all) => all),
    "zod 3": z3
      .object({
        dbUrl: z3.string().default("dev"),
        http: z3.object({ maxSize: z3.number(), isOn: z3.boolean() }).optional(),
        ports: z3.array(z3.number()),
      })
      .refine(Boolean),
    valibot: v.object({
      dbUrl: v.optional(v.string(), "dev"),
      http: v.object({ maxSize: v.pipe(v.number(), v.integer()), isOn: v.boolean() }),
      ports: v.array(v.number()),
    }),
    arktype: type({
      dbUrl: "string = 'dev'",
      http: { maxSize: type("number").narrow((size) => size > 0), isOn: "boolean" },
      ports: "number[]",
    }),
  }),
)("takes names and types from a schema of %s", async (_, schema) => {
  const variables = env({ A_DB_URL: "007", A_HTTP_MAX_SIZE: "50", A_PORTS: "1, 2" });
  const { tree, warnings } = await open([variables, fromFlags(["--http-is-on=no"])], schema);
  expect(tree).toMatchObject({ dbUrl: "007", http: { maxSize: 50, isOn: false }, ports: [1, 2] });
  expect(warnings).toEqual([]);
});

test.each<[string, unknown, z.ZodType]>([
  ["50", "50", z.union([z.number(), z.string()])],
  ["50", 50, z.union([z.literal("auto"), z.number()])],
  ["[1]", "[1]", z.string()],
  ["a,b", ["a", "b"], z.array(z.enum(["a", "b"]))],
  ["050", 3, z.string().transform((text) => text.length)],
  ["050", 3, z.preprocess((text) => String(text).length, z.number())],
  ["off", false, z.stringbool()],
  ["9007199254740993", 9007199254740993n, z.bigint()],
])("reads %j as %s", async (text, value, field) => {
  const { tree } = await open(
    [env({ A_X: text, A_MY_X: text })],
    z.object({ x: field, myX: field }),
  );
  expect(tree).toEqual({ x: value, myX: value });
});

test.each(["", "many", "9007199254740993"])("refuses %j as a number", async (text) => {
  await expect(open([env({ A_MY_X: text })], z.object({ myX: z.number() }))).rejects.toThrow("myX");
});

test.each<[string, z.ZodType, unknown]>([
  ["a number", z.number().default(5), 5],
  ["a string", z.string().default("dev"), "dev"],
  ["a URL", z.url().default("https://a.example"), "https://a.example"],
  ["an optional string", z.string().min(1).optional(), undefined],
  ["a list", z.array(z.string()).default(["a"]), ["a"]],
])("an empty variable does not take the name of %s from the schema", async (_, myX, value) => {
  const { tree, warnings } = await open([env({ A_MY_X: "" })], z.object({ myX }));
  expect(tree).toEqual({ myX: value });
  expect(warnings).toEqual([]);
});

test("an empty variable adds no undeclared name to a strict schema", async () => {
  const schema = z.strictObject({ myX: z.number().default(5) });
  expect((await open([env({ A_MY_X: "" })], schema)).tree).toEqual({ myX: 5 });
});

test.each([z.object, z.strictObject])(
  "an empty variable still supplies a required group",
  async (object) => {
    const schema = object({ db: object({ poolSize: z.number().default(5) }) });
    expect((await open([env({ A_DB_POOL_SIZE: "" })], schema)).tree).toEqual({
      db: { poolSize: 5 },
    });
  },
);

test("an empty variable still clears a value of an earlier source", async () => {
  const { tree } = await open([{ myX: "a" }, env({ A_MY_X: "" })], z.object({ myX: z.string() }));
  expect(tree).toEqual({ myX: "" });
});

test.each([
  [["--dry-run", "file.txt"], true],
  [["--dry-run", "no"], false],
])("reads the boolean flag in %j as %s", async (args, dryRun) => {
  const { tree } = await open([fromFlags(args)], z.object({ dryRun: z.boolean() }));
  expect(tree).toEqual({ dryRun });
});

test("refuses a boolean flag whose own value is not a boolean", async () => {
  const opened = open([fromFlags(["--dry-run=file.txt"])], z.object({ dryRun: z.boolean() }));
  await expect(opened).rejects.toThrow("dryRun");
});

test.each(["DB_MAX_SIZE", "db.max-size", "db/MAX_SIZE"])(
  "the key %s sets a nested setting of the schema",
  async (key) => {
    const layer = layerOf([{ words: key.split("/"), text: "7" }]);
    const keys = { name: "keys", open: async () => layer };
    const maxSize = z.number().default(1);
    const schema = z.object({ db: z.object({ maxSize }).prefault({}) });
    expect((await open([keys], schema)).tree).toEqual({ db: { maxSize: 7 } });
    expect((await open([keys])).config.get("db.maxSize", maxSize)).toBe(7);
  },
);

test("keeps a path that the schema declares or lets through", async () => {
  const sources = [env({ A_DB_URL: "x" })];
  const dbUrl = z.string().default("dev");
  const both = z.object({ dbUrl, db: z.object({ url: z.string() }) });
  expect((await open(sources, both)).tree).toEqual({ dbUrl: "dev", db: { url: "x" } });
  expect((await open(sources, z.looseObject({ dbUrl }))).tree).toEqual({
    dbUrl: "x",
    db: { url: "x" },
  });
});

test("separates names with a common start, looks into records and keeps the order of sources", async () => {
  const pools = z.record(z.string(), z.object({ maxSize: z.number() }));
  const schema = z.object({ log: z.boolean(), logLevel: z.string(), logFile: z.string(), pools });
  const variables = env({
    A_LOG: "1",
    A_LOG_LEVEL: "a",
    A_LOG_FILE: "b",
    A_POOLS_EU_MAX_SIZE: "2",
  });
  const { tree } = await open([variables, { logFile: "later" }], schema);
  expect(tree).toEqual({
    log: true,
    logLevel: "a",
    logFile: "later",
    pools: { eu: { maxSize: 2 } },
  });
});

test("get and watch use their own schema, also after a change", async () => {
  const layer = (text: string) => layerOf([{ words: ["http", "max-size"], text }]);
  let listener: SourceListener | undefined;
  const source = {
    name: "keys",
    async open(given: SourceListener) {
      listener = given;
      return layer("50");
    },
  };
  const { config } = await open([source]);
  expect(config.get("http", z.object({ maxSize: z.number() }))).toEqual({ maxSize: 50 });
  expect(config.get("http.max-size")).toBe("50");
  const values = config.watch("http.maxSize", z.number().default(1));
  expect((await values.next()).value).toBe(50);
  listener?.changed(layer("60"));
  expect((await values.next()).value).toBe(60);
});

test("warns of unmatched variables without their values, if any settings are known", async () => {
  const variables = env({ A_PORT: "1", A_PROT: "secret" });
  const schema = z.object({ port: z.number().optional() });
  for (const { warnings } of [
    await open([variables], schema),
    await open([{ port: 0 }, variables]),
  ]) {
    expect(warnings).toEqual([expect.stringContaining("A_PROT")]);
    expect(warnings[0]).not.toMatch(/secret|A_PORT/);
  }
  expect((await open([variables])).warnings).toEqual([]);
  expect((await open([fromEnvironment("", { HOME: "/" })], schema)).warnings).toEqual([]);
});
