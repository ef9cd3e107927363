// Tests that hidden data stays only with its own record, and that a written value wins over it.

import { type } from "arktype";
import fc from "fast-check";
import * as v from "valibot";
import { afterAll, beforeEach, describe, expect, test, vi } from "vitest";
import { z } from "zod";
import { byLength } from "../../../test/support/length.ts";
import { Portal } from "../../portal.ts";
import { allKeys, deleteKey, type TypedKeys } from "../index.ts";

const portal = await Portal.start({ memory: true });
const { client } = portal;
afterAll(() => portal.close());

// biome-ignore lint/suspicious/noExplicitAny: one table holds the values of many schemas
type Any = any;
type View = TypedKeys<Any, Any>;

let warnings = 0;
beforeEach(async () => {
  await client.delete(allKeys);
  warnings = 0;
  const warn = vi.spyOn(process, "emitWarning").mockImplementation(() => void warnings++);
  return () => warn.mockRestore();
});

const store = (key: string, json: unknown) => client.put(key, JSON.stringify(json));
const stored = async (key: string): Promise<Any> => (await client.get(key))?.json();
const [ann, bob, eve] = ["ann", "bob", "eve"].map((name) => ({ name, n: 1 })) as Any[];
const [fullAnn, fullBob] = [ann, bob].map((one) => ({ ...one, secret: one.name }));
const Seat = z.object({ id: z.number().optional(), name: z.string(), n: z.number() });
const ValibotSeat = v.object({ id: v.optional(v.number()), name: v.string(), n: v.number() });
const ArkSeat = type({ "id?": "number", name: "string", n: "number", "+": "delete" });
const Team = z.object({ lead: Seat, list: Seat.array() });

describe.each<[string, Any, Any]>([
  ["zod", Seat, Team],
  ["asynchronous zod", Seat.refine(async () => true), Team.refine(async () => true)],
  ["valibot", ValibotSeat, v.object({ lead: ValibotSeat, list: v.array(ValibotSeat) })],
  ["arktype", ArkSeat, type({ lead: ArkSeat, list: ArkSeat.array() })],
])("with %s", (_, seat, team) => {
  const start = async (): Promise<View> => {
    await Promise.all([store("a", fullAnn), store("b", fullBob)]);
    return client.typed("", seat);
  };

  test.each<[string, (view: View, read: Any) => Promise<unknown>, unknown, number]>([
    ["a similar value", (view) => view.put("a", eve), eve, 1],
    ["an equal value", (view) => view.put("a", ann), ann, 1],
    ["the object that was read", (view, read) => view.put("a", read), fullAnn, 0],
    [
      "that object with an ID",
      (view, read) => view.put("a", Object.assign(read, { id: 2 })),
      { ...ann, id: 2 },
      1,
    ],
    ["another key's object", async (view) => view.put("a", await view.get("b")), bob, 1],
    ["a stale object", (view, read) => store("a", fullBob).then(() => view.put("a", read)), ann, 1],
    ["a revoked object", (view, read) => store("a", ann).then(() => view.put("a", read)), ann, 0],
    [
      "an object that changes later",
      (view, read) => Promise.all([view.put("a", read), read.n++]),
      fullAnn,
      0,
    ],
    ["a declared copy", (view) => view.put("a", ann, { hidden: "keep" }), fullAnn, 0],
    ["a declared replacement", (view, read) => view.put("a", read, { hidden: "drop" }), ann, 0],
  ])("a put of %s", async (_, put, expected, warned) => {
    const view = await start();
    await put(view, await view.get("a"));
    expect([await stored("a"), warnings]).toEqual([expected, warned]);
  });

  test.each<[string, (values: Any) => unknown[], unknown[]]>([
    ["swaps objects", ([a, b]) => [b, a], [fullBob, fullAnn]],
    ["swaps copies", ([a, b]) => [{ ...b }, { ...a }], [fullBob, fullAnn]],
    ["moves a copy", ([a]) => [deleteKey, { ...a }], [undefined, fullAnn]],
    ["duplicates an object", ([a]) => [a, a], [fullAnn, ann]],
    ["uses a template", ([a]) => [undefined, { ...a, ...eve }], [fullAnn, eve]],
    ["assigns one object to another", ([a, b]) => [a, Object.assign(b, a)], [fullAnn, ann]],
    ["moves and replaces an object", ([a]) => [eve, a], [eve, ann]],
    ["returns literals", () => [ann, bob], [fullAnn, fullBob]],
    [
      "names a stripped field",
      ([a, b]) => [
        { ...a, secret: "new" },
        { ...b, secret: undefined },
      ],
      [ann, bob],
    ],
  ])("an update that %s", async (_, change, expected) => {
    await (await start()).updateAll(["a", "b"], change);
    expect([await stored("a"), await stored("b")]).toEqual(expected);
  });

  // The model applies the same step to the stored JSON, and removes the secret unless the step keeps
  // the record. All seats look alike, so that only identity and IDs can tell them apart.
  test("random programs store what a plain model stores", async () => {
    const step = fc.record({
      call: fc.constantFrom("update", "put"),
      edit: fc.constantFrom("mutate", "spread", "clone", "new ID", "replace", "append a copy"),
      move: fc.constantFrom("none", "reverse", "shift"),
      at: fc.nat(4),
      drops: fc.nat(7).map((one) => one === 0),
      isWarm: fc.boolean(),
    });
    const seats = fc.array(fc.boolean(), { minLength: 2, maxLength: 5 });
    const property = fc.asyncProperty(seats, fc.array(step), async (hasIds, steps) => {
      const [lead, ...list] = hasIds.map((has, id) => ({ ...(has && { id }), ...ann, secret: id }));
      const model: Any = { lead, list };
      const view: View = client.typed("", team);
      for (const [nth, { call, edit, move, at, drops, isWarm }] of steps.entries()) {
        const apply = (value: Any) => {
          const [parent, name] = at < value.list.length ? [value.list, at] : [value, "lead"];
          const one = parent[name];
          const { secret: _, ...visible } = one;
          const isKnown = "id" in one || (edit === "spread" && call === "update");
          const copy = { ...(isKnown ? one : visible), n: one.n + 1 };
          if (edit === "mutate") one.n++;
          if (edit === "spread") parent[name] = copy;
          if (edit === "clone") parent[name] = structuredClone(copy);
          if (edit === "new ID") delete Object.assign(one, { id: 100 + nth }).secret;
          if (edit === "replace") parent[name] = { ...ann };
          if (move !== "none") value.list[move]();
          if (edit === "append a copy") value.list.push({ ...visible, id: 100 + nth });
          return value;
        };
        if (nth === 0) await store("k", model);
        if (isWarm) await view.list();
        const options = drops ? ({ hidden: "drop" } as const) : {};
        if (call === "update") await view.update("k", apply, options);
        else await view.put("k", apply(await view.get("k")), options);
        apply(model);
        if (drops) for (const one of [model.lead, ...model.list]) delete one.secret;
        expect(await stored("k")).toEqual(model);
      }
    });
    await fc.assert(property, { numRuns: byLength({ short: 8, full: 40 }) });
  });
});

test("a read object with an ID keeps the current fields, and a literal with that ID keeps none", async () => {
  const view: View = client.typed("", Seat);
  await store("k", { ...fullAnn, id: 1 });
  const value = await view.get("k");
  await store("k", { ...ann, id: 1, secret: "new" });
  await view.put("k", value);
  expect(await stored("k")).toEqual({ ...ann, id: 1, secret: "new" });
  await view.get("k");
  await view.put("k", { ...ann, id: 1 });
  expect([await stored("k"), warnings]).toEqual([{ ...ann, id: 1 }, 1]);
});

test("a put with an asynchronous schema keeps its place among plain writes", async () => {
  const view = client.typed(
    "",
    Seat.refine(() => client.count({ from: "a", to: "c" }).then(() => true)),
  );
  const calls = [view.put("a", { ...ann, id: 1 }), view.put("b", bob), client.put("c", "1")];
  const revisions = (await Promise.all(calls)).map(({ revision }) => revision);
  expect(revisions).toEqual(revisions.toSorted((a, b) => a - b));
});

test("a schema that reads the embedded store keeps its place although the process is paused", async () => {
  const pause = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5);
  const view = client.typed(
    "",
    Seat.refine(() => client.count("x").then(() => true)),
  );
  // The channel's slice runs out, and the timers are due before its next one.
  await new Promise(setImmediate);
  await client.count("x");
  pause();
  const calls = [view.put("a", ann), client.put("c", "1")] as const;
  process.nextTick(pause);
  const [first, second] = await Promise.all(calls);
  expect(first.revision).toBeLessThan(second.revision);
});

test("a schema can read a key that a later call writes", async () => {
  const exists = async () => (await client.count("x")) + (await client.count("y")) > 0;
  const view = client.typed("", Seat.refine(exists));
  await Promise.all([view.put("a", ann), client.put("y", "1")]);
  expect(await stored("a")).toEqual(ann);
});

test("an object that is saved twice keeps the fields that are still stored", async () => {
  const view: View = client.typed("", Team);
  await store("k", { lead: fullAnn, list: [{ ...eve, secret: "eve" }, fullBob] });
  const team = await view.get("k");
  team.list.shift();
  await view.put("k", team);
  await view.put("k", team);
  expect([await stored("k"), warnings]).toEqual([{ lead: fullAnn, list: [fullBob] }, 0]);
});

const Role = z.enum(["guest", "admin"]).catch("guest");
const Member = Seat.extend({ role: Role });
const guest = { role: "guest" };

test.each<[string, (view: View) => Promise<unknown>]>([
  ["a read object", async (view) => view.put("k", Object.assign(await view.get("k"), guest))],
  ["a literal", (view) => view.update("k", () => ({ ...ann, id: 1, ...guest }))],
  ["a spread copy", (view) => view.update("k", (one) => ({ ...one, ...guest }))],
  ["an assignment", (view) => view.update("k", (one) => Object.assign(one, guest))],
])("a fallback's value in %s replaces the stored one", async (_, write) => {
  await store("k", { ...fullAnn, id: 1, role: "owner" });
  await write(client.typed("", Member));
  expect([await stored("k"), warnings]).toEqual([{ ...fullAnn, id: 1, ...guest }, 1]);
});

test("a fallback's value in a put of a literal replaces the stored one, even after a read", async () => {
  await store("k", { ...ann, role: "owner" });
  const view = client.typed("", Member);
  await view.list();
  await view.put("k", { ...ann, ...guest });
  expect(await stored("k")).toEqual({ ...ann, ...guest });
});

const tags = z.string().transform((text) => text.split(","));
const owner = { ...ann, role: "owner" };

test.each<[string, z.ZodType, unknown, (value: Any) => unknown, unknown]>([
  ["replaces a whole value behind a fallback", Role, "owner", () => "guest", "guest"],
  [
    "replaces a fallback beside a transform in a union",
    z.union([z.null(), z.object({ role: Role, tags })]),
    { role: "owner", tags: "a" },
    (one) => ({ ...one, ...guest }),
    { ...guest, tags: "a" },
  ],
  [
    "keeps the fallbacks of other items",
    Member.array(),
    [owner, owner],
    ([a, b]) => [a, { ...b, ...guest }],
    [owner, { ...ann, ...guest }],
  ],
  [
    "gives a prepended copy nothing",
    Seat.array(),
    [fullAnn],
    ([a]) => [{ ...a, ...eve }, a],
    [eve, fullAnn],
  ],
  [
    "gives the parts of another record nothing",
    z.object({ id: z.number(), lead: Seat }),
    { id: 1, lead: fullAnn },
    (one) => ({ ...one, id: 2 }),
    { id: 2, lead: ann },
  ],
  [
    "does not trust a repeated ID",
    Seat.array(),
    [fullAnn, fullBob].map((one) => ({ ...one, name: "ann", id: 1 })),
    () => [{ id: 1, ...ann }],
    [{ id: 1, ...ann }],
  ],
  [
    "reorders a record",
    z.record(z.string(), Seat),
    { a: fullAnn, b: bob },
    ({ a, b }) => ({ b, a }),
    { b: bob, a: fullAnn },
  ],
  [
    "keeps a field named __proto__",
    Seat,
    { ...ann, ["__proto__"]: { n: 2 } },
    () => bob,
    { ...bob, ["__proto__"]: { n: 2 } },
  ],
  [
    "stores the renamed field of a clone",
    z.preprocess((one: Any) => ({ name: one.user, ...one }), Seat.partial()).array(),
    [{ user: "ann", n: 1 }],
    structuredClone,
    [{ n: 1, name: "ann" }],
  ],
  [
    "pushes a fallback's value",
    Role.array(),
    ["owner"],
    (list) => list.push("guest") && list,
    ["owner", "guest"],
  ],
  [
    "assigns a list of fallbacks",
    z.object({ roles: Role.array() }),
    { roles: ["owner"] },
    (one) => Object.assign(one, { roles: ["guest"] }),
    { roles: ["guest"] },
  ],
])("an update %s", async (_, schema, json, change, expected) => {
  await store("k", json);
  await client.typed("", schema).update("k", change);
  expect((await client.get("k"))?.text).toBe(JSON.stringify(expected));
});

test("a put does not keep an omitted input that the schema consumes", async () => {
  const schema = z
    .object({ id: z.number(), name: z.string(), title: z.string().optional() })
    .transform(({ id, name, title = "" }) => ({ id, label: title + name }));
  const view = client.typed("", schema);
  await view.put("k", { id: 1, name: "ann", title: "Dr " });
  await view.put("k", { id: 1, name: "bob" });
  expect(await view.get("k")).toEqual({ id: 1, label: "bob" });
});

test("a long list keeps the fields of each item", async () => {
  const list = Array.from({ length: 2_000 }, (_, secret) => ({ ...ann, secret }));
  const change = (all: Any) => all.map((one: Any) => ({ ...one, n: 2 })).reverse();
  await store("k", list);
  await client.typed("", Seat.array()).update("k", change);
  expect(await stored("k")).toEqual(change(list));
});

test("refuses an unknown meaning of hidden", async () => {
  const put = client.typed("", Seat).put("k", ann, { hidden: true as never });
  await expect(put).rejects.toMatchObject({ reason: "invalidArgument" });
});

describe("a view's default for hidden", () => {
  const copy = (team: Any) => ({ ...structuredClone(team), list: [eve] });

  test.each<[string, (view: View, options?: Any) => Promise<unknown>]>([
    ["put", async (view, options) => view.put("k", copy(await view.get("k")), options)],
    ["update", (view, options) => view.update("k", copy, options)],
    ["updateAll", (view, options) => view.updateAll(["k"], (all) => all.map(copy), options)],
  ])("applies to %s, unless the call overrides it", async (_, write) => {
    for (const hidden of ["keep", "drop"] as const) {
      for (const options of [undefined, {}, { hidden: "keep" }, { hidden: "drop" }]) {
        await store("k", { lead: fullAnn, list: [], secret: 1 });
        await write(client.typed("", Team, { hidden }), options);
        const keeps = (options?.hidden ?? hidden) === "keep";
        const rest = keeps ? { lead: fullAnn, secret: 1 } : { lead: ann };
        expect([await stored("k"), warnings]).toEqual([{ ...rest, list: [eve] }, 0]);
      }
    }
  });

  test("does not silence the warning for a value that is put under another key", async () => {
    await store("k", { lead: fullAnn, list: [], secret: 1 });
    const view = client.typed("", Team, { hidden: "keep" });
    await view.put("moved", (await view.get("k")) as Any);
    expect([await stored("moved"), warnings]).toEqual([{ lead: ann, list: [] }, 1]);
  });

  test("must be valid", () => {
    expect(() => client.typed("", Team, { hidden: "kept" as Any })).toThrow(/hidden.*"keep"/);
  });
});
