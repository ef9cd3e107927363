// Tests that a typed value reads back the same every time, and that an update changes only what its
// function changed.

import type { StandardSchemaV1 } from "@standard-schema/spec";
import { type } from "arktype";
import fc from "fast-check";
import * as v from "valibot";
import { afterAll, afterEach, expect, test, vi } from "vitest";
import { z } from "zod";
import { Portal } from "../../portal.ts";
import { deleteKey } from "../index.ts";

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
  id: field(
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

/** Each object also has a name, and a stock for updates to change. Its schema strips other fields. */
function objectOf(parts: Record<string, Field>): Field {
  const shape = (library: Library): Any =>
    Object.fromEntries(Object.entries(parts).map(([name, one]) => [name, one[library]]));
  const inputs = Object.fromEntries(Object.entries(parts).map(([name, one]) => [name, one.input]));
  return {
    input: fc.record({ ...inputs, name: fc.uuid(), stock: count }, { noNullPrototype: true }),
    zod: z.object({ ...shape("zod"), name: z.string(), stock: z.number() }),
    valibot: v.object({ ...shape("valibot"), name: v.string(), stock: v.number() }),
    arktype: (type as Any)({ ...shape("arktype"), name: "string", stock: "number", "+": "delete" }),
    isUnstable: Object.values(parts).some(({ isUnstable }) => isUnstable),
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
      root,
      input,
      [fc.toStringMethod]: () => JSON.stringify({ names, input }),
    }));
  });

const sell = (item: Any) => ({ ...item, stock: item.stock - 1 });
const updaters: ((value: Any) => Any)[] = [
  (value) => value,
  sell,
  (value) => ({ ...value, child: sell(value.child) }),
  (value) => ({ ...value, items: value.items.map(sell).reverse() }),
  (value) => ({ ...value, items: value.items.slice(1).map(sell) }),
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
        const stored = (await client.get("k"))?.json();
        for (const one of eachObject(stored)) one.unknown = one.name;
        await client.put("k", JSON.stringify(stored));
        for (const change of changes) {
          const expected = change(await read());
          expect((await view.update("k", change)).current).toEqual(expected);
          expect(await read()).toEqual(expected);
          for (const one of eachObject((await client.get("k"))?.json()))
            expect(one.unknown).toBe(one.name);
        }
      },
    );
    await fc.assert(property, {
      seed: Number(process.env.SEED ?? 1),
      numRuns: Number(process.env.RUNS ?? 40),
    });
  },
);

const Item = z.object({ price: z.number().transform(cents), stock: z.number() });

/** Stores `json`, updates it, and returns the stored JSON or else the error's message. */
async function updated(schema: StandardSchemaV1, json: unknown, change: (value: Any) => unknown) {
  const { revision } = await client.put("k", JSON.stringify(json));
  const error = await client
    .typed("", schema)
    .update("k", change)
    .then(
      () => undefined,
      (one: Error) => one,
    );
  const stored = await client.get("k");
  if (error) expect([error.name, stored?.modRevision]).toEqual(["InvalidValueError", revision]);
  return error?.message ?? stored?.json();
}

class Money {
  readonly #amount: number;
  constructor(amount: number) {
    this.#amount = amount;
  }
  toJSON() {
    return this.#amount;
  }
}

const withTotal = z
  .object({ stock: z.number() })
  .transform((one) => ({ ...one, total: one.stock * 2 }));

test.each<[string, StandardSchemaV1, unknown, (value: Any) => unknown, unknown]>([
  [
    "normalizes a new value",
    z.object({ a: z.string().trim() }),
    { a: "x" },
    () => ({ a: " y " }),
    { a: "y" },
  ],
  [
    "sorts a list",
    z.array(z.string()).transform((list) => list.sort()),
    ["a", "c"],
    (list) => [...list, "b"],
    ["a", "b", "c"],
  ],
  ["recomputes a derived field", withTotal, { stock: 3 }, sell, { stock: 2, total: 4 }],
  [
    "takes a value of the input's type as input",
    z.string().transform(split),
    "a",
    () => "b,c",
    "b,c",
  ],
  [
    "sees a change of private state",
    z.number().transform((n) => new Money(n)),
    1,
    () => new Money(2),
    2,
  ],
  [
    "sees a mutated Date",
    z.coerce.date(),
    0,
    (one) => one.setTime(1) && one,
    "1970-01-01T00:00:00.001Z",
  ],
  [
    "keeps a value that a fallback hides",
    z.object({ a: z.literal("old").catch("old"), stock: z.number() }),
    { a: "new", stock: 1 },
    sell,
    { a: "new", stock: 0 },
  ],
  [
    "removes a field and strips an added one",
    z.object({ a: z.number().optional() }),
    { a: 1, kept: 1 },
    () => ({ added: 1 }),
    { kept: 1 },
  ],
  [
    "refuses a number that could be cents or dollars",
    Item,
    { price: 1, stock: 1 },
    (one) => ({ ...one, price: one.price + 1 }),
    expect.stringContaining("price has a transform"),
  ],
  [
    "refuses a fallback that would replace other fields",
    z.object({ a: z.string(), stock: z.number().min(1) }).catch({ a: "", stock: 9 }),
    { a: "x", stock: 1 },
    sell,
    expect.stringContaining("stock"),
  ],
  [
    "refuses a fallback that would replace the object",
    z
      .object({ stock: z.number().min(1) })
      .nullable()
      .catch(null),
    { stock: 1 },
    sell,
    expect.stringContaining("would change"),
  ],
  [
    "refuses an edit that a renaming would lose",
    z.object({ in_stock: z.number() }).transform((one) => ({ stock: one.in_stock })),
    { in_stock: 1 },
    sell,
    expect.stringContaining("ignores the change"),
  ],
])("an update %s", async (_, schema, json, change, expected) => {
  expect(await updated(schema, json, change)).toEqual(expected);
});

test("an update stores the default that its function saw", async () => {
  let seen: unknown;
  const stored = await updated(
    z.object({ id: z.string().default(uuid) }),
    {},
    (one) => (seen = one),
  );
  expect(stored).toEqual(seen);
});

test("a value keeps its transformed fields when it moves to another key", async () => {
  const items = client.typed("items/", Item);
  await items.update("a", () => ({ price: 19.99, stock: 1 }));
  await items.updateAll(["a", "b"], ([item]) => [deleteKey, item]);
  await using live = await items.live();
  expect([...live]).toEqual([["b", { price: 1999, stock: 1 }]]);
});

test.each([
  z.object({}).transform(() => ({ at: Date.now() })),
  z.object({
    at: z
      .number()
      .default(() => Math.floor(Date.now() / 1000))
      .transform((s) => s * 1000),
  }),
])("refuses a schema that would read the clock on every read", async (schema) => {
  await expect(client.typed("", schema as Any).put("k", {})).rejects.toThrow(
    "at could read back differently",
  );
});

test("validates a large value a fixed number of times", async () => {
  const check = vi.fn((value: unknown) => value);
  const view = client.typed("", z.preprocess(check, z.array(Item)));
  await view.put(
    "k",
    Array.from({ length: 1_000 }, (_, stock) => ({ price: 1, stock })),
  );
  await view.update("k", (items) => items?.map(sell));
  expect(check.mock.calls.length).toBeLessThan(10);
});
