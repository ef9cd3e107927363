// Tests with generated schemas that a typed value reads back the same every time, and that an update
// changes only what its function changed.

import type { StandardSchemaV1 } from "@standard-schema/spec";
import { type } from "arktype";
import fc from "fast-check";
import * as v from "valibot";
import { afterAll, afterEach, expect, test, vi } from "vitest";
import { z } from "zod";
import { Portal } from "../../portal.ts";

const portal = await Portal.start({ memory: true });
const { client } = portal;
afterAll(() => portal.close());
afterEach(() => void vi.useRealTimers());

// biome-ignore lint/suspicious/noExplicitAny: the schemas and their values are generated
type Any = any;
type Library = "zod" | "valibot" | "arktype";

const cents = (dollars: number) => Math.round(dollars * 100);
const uuid = () => crypto.randomUUID();
const now = () => new Date();
const nowText = () => now().toISOString();
const toDate = (text: string) => new Date(text);
const split = (text: string) => new Set(text.split(","));
const toMap = (text: string) => new Map([[text, 1]]);
const salt = (text: string) => text + uuid();
const count = fc.integer({ min: 1, max: 99 });
const word = fc.constantFrom("a", " b ", "c,d", "");
const digits = count.map(String);
const absent = fc.constant(undefined);
const date = count.map((day) => new Date(day * 86_400_000).toISOString());

interface Field extends Record<Library, unknown> {
  readonly input: fc.Arbitrary<unknown>;
  /** True if no JSON can make the field read back the same. */
  readonly isUnstable?: boolean;
}

const field = (input: Field["input"], zod: unknown, valibot: unknown, arktype: unknown): Field => ({
  input,
  zod,
  valibot,
  arktype,
});
const fromText = (input: Field["input"], convert: (text: string) => unknown) =>
  field(
    input,
    z.string().transform(convert),
    v.pipe(v.string(), v.transform(convert)),
    type("string").pipe(convert),
  );
const orElse = (value: unknown) => (typeof value === "string" ? value : uuid());

const fields = {
  plain: field(word, z.string(), v.string(), "string"),
  optional: field(
    fc.option(count, { nil: undefined }),
    z.number().optional(),
    v.optional(v.number()),
    type("number").optional(),
  ),
  price: field(
    count,
    z.number().transform(cents),
    v.pipe(v.number(), v.transform(cents)),
    type("number").pipe(cents),
  ),
  defaultPrice: field(
    absent,
    z.number().default(5).transform(cents),
    v.pipe(v.optional(v.number(), 5), v.transform(cents)),
    type("number").pipe(cents).default(5),
  ),
  token: field(
    absent,
    z.string().default(uuid),
    v.optional(v.string(), uuid),
    type("string").default(uuid),
  ),
  time: field(
    absent,
    z.number().default(() => Date.now()),
    v.optional(v.number(), () => Date.now()),
    type("number").default(() => Date.now()),
  ),
  created: field(
    absent,
    z.coerce.date().default(now),
    v.pipe(v.optional(v.string(), nowText), v.transform(toDate)),
    type("string").pipe(toDate).default(nowText),
  ),
  fallback: field(
    count,
    z.string().catch(uuid),
    v.fallback(v.string(), uuid),
    type("unknown").pipe(orElse),
  ),
  codec: {
    ...fromText(date, toDate),
    zod: z.codec(z.string(), z.date(), { decode: toDate, encode: (one) => one.toISOString() }),
  },
  coerced: { ...fromText(digits, Number), zod: z.coerce.number() },
  trimmed: fromText(word, (text) => text.trim()),
  suffixed: fromText(word, (text) => `${text}!`),
  bigint: fromText(digits, (text) => BigInt(text) * 2n),
  set: fromText(word, split),
  map: fromText(word, toMap),
  notANumber: fromText(word, () => Number.NaN),
  negativeZero: fromText(word, () => -0),
  nothing: fromText(word, () => undefined),
  parsed: fromText(fc.constant('{"a":[1]}'), (text) => JSON.parse(text)),
  salted: { ...fromText(word, salt), isUnstable: true },
  strictDate: {
    ...field(absent, z.date().default(now), v.optional(v.date(), now), type("Date").default(now)),
    isUnstable: true,
  },
};

/** Each object also has an ID, and a stock for updates to change. Its schema strips other fields. */
function objectOf(parts: Record<string, Field>): Field {
  const shape = (library: Library): Any =>
    Object.fromEntries(Object.entries(parts).map(([name, one]) => [name, one[library]]));
  const inputs = Object.fromEntries(Object.entries(parts).map(([name, one]) => [name, one.input]));
  return {
    input: fc.record({ ...inputs, id: fc.uuid(), stock: count }, { noNullPrototype: true }),
    zod: z.object({ ...shape("zod"), id: z.string(), stock: z.number() }),
    valibot: v.object({ ...shape("valibot"), id: v.string(), stock: v.number() }),
    arktype: (type as Any)({ ...shape("arktype"), id: "string", stock: "number", "+": "delete" }),
    isUnstable: Object.values(parts).some(({ isUnstable }) => isUnstable),
  };
}

/** Adds a field `admin`, which former programs stored as `is_admin`. */
function withAlias(object: Any): Field {
  const rename = ({ is_admin, admin = is_admin, ...rest }: Any) =>
    admin ? { ...rest, admin } : rest;
  const flags = { admin: z.boolean().optional(), is_admin: z.boolean().optional() };
  const flag = v.optional(v.boolean());
  return {
    ...object,
    zod: object.zod.extend(flags).transform(rename),
    valibot: v.pipe(
      v.object({ ...object.valibot.entries, admin: flag, is_admin: flag }),
      v.transform(rename),
    ),
    arktype: object.arktype.merge({ "admin?": "boolean", "is_admin?": "boolean" }).pipe(rename),
  };
}

function listOf(item: Any): Field {
  const input = fc.array(item.input, { minLength: 1, maxLength: 3 });
  const list = field(input, z.array(item.zod), v.array(item.valibot), item.arktype.array());
  return { ...list, isUnstable: item.isUnstable };
}

const someFields = fc.subarray(Object.keys(fields), { maxLength: 4 });
const pick = (names: string[]) =>
  Object.fromEntries(names.map((name) => [name, (fields as Any)[name]]));
const scenarios = fc
  .record({ top: someFields, child: someFields, items: someFields })
  .chain((names) => {
    const child = objectOf(pick(names.child));
    const root = objectOf({
      ...pick(names.top),
      child,
      items: listOf(objectOf(pick(names.items))),
    });
    return root.input.map((input) => ({
      root: withAlias(root),
      input,
      [fc.toStringMethod]: () => JSON.stringify({ names, input }),
    }));
  });

const sell = (item: Any) => ({ ...item, stock: item.stock - 1 });
const replace = (item: Any) => ({ ...item, id: `new ${item.id}` });
const revoke = ({ admin: _, ...rest }: Any) => rest;
const updaters: ((value: Any) => Any)[] = [
  (value) => value,
  sell,
  (value) => ({ ...value, child: sell(value.child) }),
  (value) => ({ ...value, items: value.items.map(sell).reverse() }),
  (value) => ({ ...value, items: value.items.slice(1).map(sell) }),
  (value) => ({ ...value, child: replace(value.child) }),
  (value) => ({
    ...value,
    items: [...value.items.slice(0, -1), ...value.items.slice(-1).map(replace)],
  }),
  revoke,
  (value) => {
    value.child.stock++;
    value.items.reverse();
    return value;
  },
];

function eachObject(json: Any): Any[] {
  return [json, json.child, ...json.items];
}

function delayed(schema: StandardSchemaV1): StandardSchemaV1 {
  const standard = schema["~standard"];
  return {
    "~standard": {
      version: 1,
      vendor: "test",
      validate: async (value) => standard.validate(value),
    },
  };
}

test.each<Library>(["zod", "valibot", "arktype"])(
  "keeps the values of generated %s schemas",
  async (library) => {
    vi.useFakeTimers({ toFake: ["Date"] });
    const steps = fc.array(fc.constantFrom(...updaters), { minLength: 1, maxLength: 3 });
    const property = fc.asyncProperty(
      scenarios,
      steps,
      fc.boolean(),
      async ({ root, input }, changes, isAsync) => {
        const schema = root[library] as StandardSchemaV1;
        const view = client.typed("", isAsync ? delayed(schema) : schema);
        const read = (): Any => {
          vi.setSystemTime(Date.now() + 86_400_000);
          return view.get("k");
        };
        await client.delete("k");
        if (root.isUnstable) {
          await expect(view.put("k", input)).rejects.toMatchObject({ reason: "invalidValue" });
          expect(await client.count("k")).toBe(0);
          return;
        }
        await view.put("k", input);
        expect(await read()).toEqual(await read());
        const stored = (await client.get("k"))?.json() as object;
        for (const one of eachObject(stored)) one.unknown = one.id;
        await client.put("k", JSON.stringify({ ...stored, is_admin: true }));
        for (const change of changes) {
          const before = await read();
          const expected = change(await read());
          const result = await view.update("k", change).catch((error) => {
            // A new object lacks the required input of `nothing`, which the function cannot see.
            if (change !== revoke && !/nothing may belong/.test(error.message)) throw error;
          });
          expect(await read()).toEqual(result ? expected : before);
          if (result) expect(result.current).toEqual(expected);
          // A removal may have to replace the stored JSON, including the stripped fields.
          if (change === revoke) return;
          for (const one of eachObject((await client.get("k"))?.json()))
            expect(one.unknown).toBe(one.id.startsWith("new") ? undefined : one.id);
        }
      },
    );
    await fc.assert(property, {
      numRuns: Number(process.env.RUNS ?? 40),
    });
  },
);
