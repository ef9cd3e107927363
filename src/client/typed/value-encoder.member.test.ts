// Tests which JSON a typed write stores for particular schemas, and which writes it refuses.

import type { StandardSchemaV1 } from "@standard-schema/spec";
import { afterAll, expect, test, vi } from "vitest";
import { z } from "zod";
import { Portal } from "../../portal.ts";
import { deleteKey } from "../index.ts";

const portal = await Portal.start({ memory: true });
const { client } = portal;
afterAll(() => portal.close());

// biome-ignore lint/suspicious/noExplicitAny: one table holds the values of many schemas
type Any = any;
type Case = [title: string, StandardSchemaV1, json: unknown, (value: Any) => unknown, unknown];

const cents = (dollars: number) => Math.round(dollars * 100);
const uuid = () => crypto.randomUUID();
const split = (text: string) => new Set(text.split(","));
const sell = (item: Any) => ({ ...item, stock: item.stock - 1 });
const revoke = ({ admin: _, ...rest }: Any) => rest;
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

test.each<Case>([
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
    (one) => Object.assign(one, { stock: 0 }),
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
    "follows a renaming",
    z.object({ in_stock: z.number() }).transform((one) => ({ stock: one.in_stock })),
    { in_stock: 1 },
    sell,
    { in_stock: 0, stock: 0 },
  ],
  [
    "leaves a stripped field that happens to equal the edited one",
    z.object({ stock: z.number().default(0) }),
    { stock: 1, views: 1 },
    sell,
    { stock: 0, views: 1 },
  ],
  [
    "refuses an edit that a conversion would lose",
    z.object({ boxes: z.number() }).transform((one) => ({ stock: one.boxes * 6 })),
    { boxes: 1 },
    sell,
    expect.stringContaining("ignores the change"),
  ],
])("an update %s", async (_, schema, json, change, expected) => {
  expect(await updated(schema, json, change)).toEqual(expected);
});

const User = z.object({
  id: z.number().optional(),
  name: z.string(),
  role: z.object({}).optional(),
});
const bob = { name: "bob", role: { isAdmin: true }, isAdmin: true };
const eve = { name: "eve", role: {} };
const Ranking = z
  .array(z.object({ rank: z.number() }))
  .transform((list) => list.sort((left, right) => left.rank - right.rank));
const ranks = [
  { rank: 2, user: "two" },
  { rank: 1, user: "one" },
];
const Cart = z.array(Item.extend({ name: z.string() }));
const tea = { name: "tea", price: 1, stock: 1 };
const Counts = z.record(z.string().toLowerCase(), z.number());
const withLegacyAdmin = (schema: z.ZodType) =>
  z.preprocess((one: Any) => ({ admin: one.is_admin, ...one }), schema);
const nobody = { name: "" };
const ambiguous = expect.stringContaining("price has a transform");

test.each<Case>([
  ["of a replaced item", z.array(User), [bob], () => [eve], [eve]],
  ["of a replaced object", z.object({ a: User }), { a: bob }, () => ({ a: eve }), { a: eve }],
  [
    "of a value with another ID",
    User,
    { ...bob, id: 1 },
    () => ({ ...eve, id: 2 }),
    { ...eve, id: 2 },
  ],
  [
    "of an equal item",
    z.array(User),
    [bob],
    (list) => [...list, { ...eve, name: "bob" }],
    [bob, { ...eve, name: "bob" }],
  ],
  [
    "that a fallback hides",
    z.array(User.extend({ level: z.literal(0).catch(0) })),
    [{ ...bob, level: 9 }],
    () => [{ ...eve, level: 0 }],
    [{ ...eve, level: 0 }],
  ],
  [
    "behind a shared fallback",
    z.array(User.catch(nobody)),
    [{ a: 1 }, { b: 1 }],
    (list) => [list[0], list[1], eve],
    [{ a: 1 }, { b: 1 }, eve],
  ],
  [
    "of items that the schema sorted",
    Ranking,
    ranks,
    (list) => list.map((one: Any) => Object.assign(one, { rank: one.rank + 10 })),
    [{ rank: 11 }, { rank: 12 }],
  ],
  [
    "of items that the schema will sort",
    Ranking,
    ranks.toReversed(),
    (list) => list.map((one: Any) => Object.assign(one, { rank: -one.rank })),
    [{ rank: -2 }, { rank: -1 }],
  ],
])("an update does not pass on the fields %s", async (_, schema, json, change, expected) => {
  expect(await updated(schema, json, change)).toEqual(expected);
});

test.each<Case>([
  [
    "keeps the stripped fields of a mutated item",
    z.array(User),
    [bob],
    (list) => [eve, Object.assign(list[0], { name: "b" })],
    [eve, { ...bob, name: "b" }],
  ],
  [
    "moves an item to another list",
    z.record(z.string(), Cart),
    { a: [{ ...tea, kept: 1 }], b: [] },
    ({ a }) => ({ b: a }),
    { b: [{ ...tea, kept: 1 }] },
  ],
  [
    "transforms a copy without an ID once",
    Cart,
    [tea],
    (list) => list.map(sell),
    [{ ...tea, stock: 0 }],
  ],
  [
    "removes a field that has an alias",
    withLegacyAdmin(z.object({ admin: z.boolean().default(false) })),
    { is_admin: true },
    revoke,
    { admin: false },
  ],
  [
    "removes a field that has an alias, beside a transform",
    withLegacyAdmin(Item.extend({ admin: z.boolean().optional() })),
    { price: 1, stock: 1, is_admin: true },
    revoke,
    { price: 1, stock: 1 },
  ],
  [
    "refuses a removal that it cannot store",
    z.preprocess(
      (one: Any) => ({ admin: one.role && true, ...one }),
      Item.extend({ admin: z.boolean().optional() }),
    ),
    { price: 1, stock: 1, role: "admin" },
    revoke,
    expect.stringContaining("admin would keep"),
  ],
  [
    "resets a field to its default",
    z.object({ admin: z.boolean().default(false) }),
    { kept: 1 },
    revoke,
    { admin: false, kept: 1 },
  ],
  ["removes a normalized key", Counts, { A: 1, b: 2 }, ({ b }) => ({ b }), { b: 2 }],
  ["changes a normalized key", Counts, { A: 1 }, ({ a }) => ({ a: a + 1 }), { a: 2, A: 2 }],
  [
    "migrates a former format",
    z.union([z.object({ user: z.string() }).transform(({ user }) => ({ name: user })), User]),
    { user: "bob" },
    () => eve,
    eve,
  ],
  [
    "appends to a filtered list",
    z.array(z.string()).transform((list) => list.filter(Boolean)),
    ["", "a"],
    (list) => [...list, "b"],
    ["a", "b"],
  ],
  [
    "removes the right item of a sorted list",
    Ranking,
    ranks,
    (list) => list.slice(1),
    [{ rank: 2 }],
  ],
  [
    "takes a new item as input",
    Cart,
    [tea],
    (list) => [...list, { ...tea, name: "jam", price: 2 }],
    [tea, { ...tea, name: "jam", price: 2 }],
  ],
  [
    "refuses an appended copy with a changed price",
    Cart,
    [tea],
    ([one]) => [one, { ...one, price: one.price + 1 }],
    ambiguous,
  ],
  [
    "transforms a copy under a new key once",
    z.record(z.string(), Item),
    { a: { price: 1, stock: 1 } },
    ({ a }) => ({ b: sell(a) }),
    { b: { price: 1, stock: 0 } },
  ],
  [
    "refuses a clone under a new key",
    z.record(z.string(), Item),
    { a: { price: 1, stock: 1 } },
    ({ a }) => ({ b: structuredClone(a) }),
    ambiguous,
  ],
])("an update %s", async (_, schema, json, change, expected) => {
  expect(await updated(schema, json, change)).toEqual(expected);
});

test("a value that comes to equal another key's value keeps its own stripped fields", async () => {
  for (const stock of [1, 2]) await client.put(`s/${stock}`, JSON.stringify({ stock, of: stock }));
  const view = client.typed("s/", z.object({ stock: z.number() }));
  await view.updateAll(["1", "2"], ([one, two]) => [one, sell(two)]);
  expect((await client.get("s/2"))?.json()).toEqual({ stock: 1, of: 2 });
});

test("an update keeps the digits of large integers, or refuses", async () => {
  const view = client.typed("", z.object({ stock: z.number() }));
  const json = (stock: number, other: string) =>
    `{"stock":${stock},"ids":[1234567890123456789,${other}],"text":"\\"1234567890123456800"}`;
  await client.put("k", json(1, "-123456789012345678901234567890"));
  await view.update("k", sell);
  expect((await client.get("k"))?.text).toBe(json(0, "-123456789012345678901234567890"));
  await client.put("k", json(1, "1234567890123456788"));
  await expect(view.update("k", sell)).rejects.toThrow("several stored integers round to");
  expect((await client.get("k"))?.text).toBe(json(1, "1234567890123456788"));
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

test.each<[string, (time: number) => unknown]>([
  ["number", (time) => time],
  ["date", (time) => new Date(time)],
  ["text", (time) => new Date(time).toISOString()],
])("accepts a %s that is computed from the time, whenever the clock ticks", async (_, convert) => {
  for (const object of [z.object, z.strictObject])
    for (let ticks = 0; ticks < 16; ticks++) {
      let [runs, time] = [0, Date.now()];
      const schema = object({ ...Item.shape, token: z.string().default(uuid) }).transform((one) => {
        time += (ticks >> (runs++ % 4)) & 1;
        return { ...one, at: convert(time) };
      });
      const view = client.typed("", schema);
      const extra = object === z.object ? { secret: 1 } : {};
      await view.put("k", { price: 1, stock: 3, ...extra }, { hidden: "drop" });
      const token = (await view.get("k"))?.token;
      await view.update("k", sell, { hidden: "keep" });
      await view.update("k", ({ at: _, ...one }: Any) => sell(one));
      const json: Any = (await client.get("k"))?.json();
      expect({ ...json, at: undefined }, `ticks ${ticks}`).toEqual({ price: 1, stock: 1, token });
    }
});

test("an update runs the schema on the stored value and on the new one", async () => {
  const check = vi.fn((value: unknown) => value);
  await updated(z.preprocess(check, z.object({ stock: z.number() })), { stock: 1, views: 1 }, sell);
  expect(check.mock.calls.map(([one]) => one)).toEqual([
    { stock: 1, views: 1 },
    { stock: 0, views: 1 },
  ]);
});

test("an update refuses a value that contains itself", async () => {
  const tie = (one: Any) => Object.assign(one, { self: one });
  expect(await updated(User, bob, tie)).toContain('Cannot write "k"');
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
