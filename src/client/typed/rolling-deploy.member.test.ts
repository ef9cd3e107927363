// Tests two versions of an app that share a prefix. It crosses the schema changes that deploys make
// with the ways in which apps write.
//
// The model is an app without a schema: a write must leave the JSON that the same function produces
// from the stored JSON. A write that cannot do so must fail or warn.

import type { StandardSchemaV1 } from "@standard-schema/spec";
import * as v from "valibot";
import { afterAll, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { z } from "zod";
import { Portal } from "../../portal.ts";
import { Caller } from "../connection/caller.ts";
import { allKeys, deleteKey, op, type TypedKeys } from "../index.ts";

const portal = await Portal.start({ memory: true });
const { client } = portal;
afterAll(() => portal.close());

let warnings: string[] = [];
beforeEach(async () => {
  await client.delete(allKeys);
  warnings = [];
  const warn = vi.spyOn(process, "emitWarning").mockImplementation((one) => {
    warnings.push(String(one));
  });
  return () => warn.mockRestore();
});

// biome-ignore lint/suspicious/noExplicitAny: one table holds the values of many schemas
type Any = any;
type View = TypedKeys<Any, Any>;
type Edit = (value: Any) => Any;

const zod = {
  ...z,
  optional: (schema: Any, value?: unknown) => (value ? schema.default(value) : schema.optional()),
  fallback: (schema: Any, value: unknown) => schema.catch(value),
  picklist: z.enum,
  preprocess: z.preprocess,
  frozen: (schema: Any) => schema.readonly(),
};
const valibot = {
  ...v,
  preprocess: (convert: Edit, schema: Any) => v.pipe(v.any(), v.transform(convert), schema),
  frozen: (schema: Any) => v.pipe(schema, v.transform<Any, Any>(Object.freeze)),
};

const stored = async (key = "k"): Promise<Any> => (await client.get(key))?.json();
const keep = { hidden: "keep" } as const;
const bump: Edit = (one) => ({ ...one, n: one.n + 1 });
const mapValues = (record: Any, edit: Edit) =>
  Object.fromEntries(Object.entries(record).map(([name, one]) => [name, edit(one)]));

/** Every object of the document has the same changed fields, and none has an ID. */
function documentOf(fields: (name: string) => object) {
  const node = (name: string) => ({ name, n: 1, ...fields(name) });
  return {
    ...node("root"),
    child: { ...node("child"), inner: node("inner") },
    items: [node("a"), node("b"), node("c")],
    byName: { x: node("x"), y: node("y") },
  };
}

function schemaOf(s: Any, fields: object, wrap: Edit = (one) => one): StandardSchemaV1 {
  const node = (more = {}) =>
    wrap(s.object({ name: s.string(), n: s.number(), ...fields, ...more }));
  return node({
    child: node({ inner: node() }),
    items: s.array(node()),
    byName: s.record(s.string(), node()),
    done: s.optional(s.array(node())),
  });
}

const edits: Record<string, Edit> = {
  nothing: (one) => one,
  "the root": bump,
  "a child": (one) => ({ ...one, child: bump(one.child) }),
  "a grandchild": (one) => ({ ...one, child: { ...one.child, inner: bump(one.child.inner) } }),
  "a record's entries": (one) => ({ ...one, byName: mapValues(one.byName, bump) }),
  "the order of items": (one) => ({ ...one, items: one.items.slice(1).reverse() }),
  "an item's list": (one) => ({ ...one, items: one.items.slice(1), done: [one.items[0]] }),
};
const itemEdits: Record<string, Edit> = {
  "all items": (one) => ({ ...one, items: one.items.map(bump) }),
  "filtered items": (one) => ({ ...one, items: one.items.slice(1).map(bump).reverse() }),
  "every field of a child": (one) => ({
    ...one,
    child: { ...one.child, inner: { ...one.child.inner, name: "new", n: 9 } },
  }),
};
const mutate: Edit = (one) => {
  for (const part of [one, one.child.inner, one.items[1], one.byName.x]) part.n++;
  one.items.shift();
  return one;
};

const reads: Record<string, (view: View) => Promise<Any>> = {
  get: (view) => view.get("k"),
  list: async (view) => (await view.list())[0]?.value,
  live: async (view) => {
    await using live = await view.live();
    return live.get("k");
  },
  watch: async (view) => {
    const startRevision = (await client.get("k"))?.modRevision as number;
    for await (const { value } of view.watch(allKeys, { startRevision })) return value;
  },
};

describe.each<[string, Any]>([
  ["zod", zod],
  ["valibot", valibot],
])("with %s", (_, s) => {
  const text = s.string();
  const kind = (name: string) => s.object({ kind: s.literal(name), size: s.number() });
  const state = (...names: string[]) => ({ state: s.fallback(s.picklist(names), "on") });
  const level = (...all: number[]) => ({
    level: s.fallback(s.union(all.map((one) => s.literal(one))), 0),
  });
  const media = (...names: string[]) => ({ media: s.fallback(s.union(names.map(kind)), null) });
  const note = (name: string) => ({ note: `of ${name}` });

  // The narrow version is the old one, or the new one if a field is removed or a deploy rolls back.
  describe.each<[string, narrow: object, wide: object, (name: string) => object]>([
    ["an optional field", {}, { note: s.optional(text) }, note],
    ["a defaulted field", {}, { note: s.optional(text, "none") }, note],
    ["a required field", {}, { note: text }, note],
    ["an enum value", state("on"), state("on", "paused"), () => ({ state: "paused" })],
    ["a number", level(0, 1), level(0, 1, 2), () => ({ level: 2 })],
    [
      "a union variant",
      media("text"),
      media("text", "video"),
      (name) => ({ media: { kind: "video", size: name.length } }),
    ],
  ])("and %s that one version lacks", (_, narrowFields, wideFields, fields) => {
    // A fallback that the caller copies counts as written, unless the caller asks to keep the value.
    const ofCopy = fields === note ? {} : keep;
    const document = () => documentOf(fields);
    const start = async (wrap?: Edit): Promise<View> => {
      await client.typed("", schemaOf(s, wideFields)).put("k", document(), { hidden: "drop" });
      return client.typed("", schemaOf(s, narrowFields, wrap));
    };
    const expectEdited = async (edit: Edit) => {
      expect(await client.typed("", schemaOf(s, wideFields)).get("k")).toEqual(edit(document()));
      expect(warnings).toEqual([]);
    };

    test.each(Object.entries({ ...edits, ...itemEdits, "objects in place": mutate }))(
      "an update of %s keeps it",
      async (_, edit) => {
        await (await start()).update(
          "k",
          edit,
          edit === mutate || edit === edits.nothing ? {} : ofCopy,
        );
        await expectEdited(edit);
      },
    );

    test.each(Object.entries({ ...edits, "objects in place": mutate }))(
      "a get and a put of %s keep it",
      async (_, edit) => {
        const view = await start();
        await view.put(
          "k",
          edit(await view.get("k")),
          edit === mutate || edit === edits.nothing ? ofCopy : keep,
        );
        await expectEdited(edit);
      },
    );

    test.each(Object.entries(reads))("a put of a copy from %s keeps it", async (_, read) => {
      const view = await start();
      await view.put("k", bump(await read(view)), keep);
      await expectEdited(bump);
    });

    test("an update of frozen objects keeps it", async () => {
      await (await start(s.frozen)).update("k", itemEdits["all items"] as Edit, ofCopy);
      await expectEdited(itemEdits["all items"] as Edit);
    });

    test("an update of a deep clone keeps it", async () => {
      const edit = edits["a grandchild"] as Edit;
      await (await start()).update("k", (one) => edit(structuredClone(one)), keep);
      await expectEdited(edit);
    });

    test("a move to another key keeps it", async () => {
      const view = await start();
      await view.updateAll(["k", "moved"], ([one]) => [deleteKey, bump(one)], ofCopy);
      await view.updateAll(["k", "moved"], ([, one]) => [one, deleteKey]);
      await expectEdited(bump);
    });

    test("a put of copied items without an ID warns once", async () => {
      for (const view of Array(2).fill(await start())) {
        await start();
        await view.put("k", itemEdits["all items"]?.(await view.get("k")));
      }
      expect(warnings).toEqual([expect.stringMatching(/"k" drops .* Pass { hidden: "keep" }/)]);
      if (fields === note) expect((await stored()).child).toEqual(document().child);
    });
  });

  describe.each<[string, Edit]>([
    [
      "preprocess",
      (schema) =>
        s.preprocess(({ user, ...one }: Any) => ({ ...one, name: user ?? one.name }), schema),
    ],
    [
      "a union",
      (schema) => {
        const former = s.object({ user: text, n: s.number() });
        const rename = ({ user, n }: Any) => ({ name: user, n });
        return s.union([former.transform?.(rename) ?? v.pipe(former, v.transform(rename)), schema]);
      },
    ],
  ])("and a field that is renamed by %s", (_, migrate) => {
    const old: View = client.typed("", s.object({ user: text, n: s.number() }));

    test.each(["update", "put"])("each version sees the other's %s", async (call) => {
      const next: View = client.typed("", migrate(s.object({ name: text, n: s.number() })));
      const write = async (view: View, edit: Edit) =>
        call === "put" ? view.put("k", edit(await view.get("k")), keep) : view.update("k", edit);
      await client.put("k", '{"user":"ann","n":1,"other":"ann"}');
      await write(next, (one) => ({ ...one, name: "bob" }));
      expect(await old.get("k")).toEqual({ user: "bob", n: 1 });
      await write(old, (one) => ({ ...one, user: "cid" }));
      await write(next, bump);
      expect(await next.get("k")).toEqual({ name: "cid", n: 2 });
      expect(await stored()).toMatchObject({ user: "cid", n: 2, other: "ann" });
    });
  });

  test("a migration keeps the fields of a third version, and warns of the former ones", async () => {
    const split = ({ full, ...one }: Any) => (full ? { ...one, first: full.split(" ")[0] } : one);
    const view: View = client.typed("", s.preprocess(split, s.object({ first: text })));
    await client.put("k", '{"full":"ann lee","note":1}');
    await view.update("k", (one) => ({ ...one, first: "bob" }));
    expect(await stored()).toEqual({ first: "bob", note: 1 });
    expect(warnings).toEqual([expect.stringContaining("in full.")]);
  });

  test("only an edit of its fallback replaces a newer object", async () => {
    const look = s.object({ theme: s.picklist(["light"]), size: s.number() });
    const schema = s.object({ n: s.number(), look: s.fallback(look, { theme: "light", size: 1 }) });
    const view: View = client.typed("", schema);
    await client.put("k", '{"n":1,"look":{"theme":"sepia","size":5}}');
    await view.update("k", bump);
    await view.put("k", bump(await view.get("k")), keep);
    expect(await stored()).toEqual({ n: 3, look: { theme: "sepia", size: 5 } });
    await view.update("k", (one) => ({ ...one, look: { ...one.look, size: 2 } }));
    expect((await stored()).look).toEqual({ theme: "light", size: 2 });
    expect(warnings).toEqual([expect.stringContaining("in look.theme.")]);
  });

  test("an update does not add a fallback's fields to a newer variant", async () => {
    const blank = () => ({ kind: "text", size: 0 });
    const view: View = client.typed(
      "",
      s.object({ n: s.number(), media: s.fallback(kind("text"), blank) }),
    );
    await client.put("k", '{"n":1,"media":{"kind":"video"}}');
    await view.update("k", bump);
    expect(await stored()).toEqual({ n: 2, media: { kind: "video" } });
  });

  test.each<[string, Any, unknown[], unknown]>([
    ["enum values", state("on").state, ["paused", "on", "held"], "on"],
    ["variants", media("text").media, [{ kind: "a" }, { kind: "b" }], { kind: "text", size: 1 }],
  ])("an append keeps several %s behind one fallback", async (_, item, list, added) => {
    await client.put("k", JSON.stringify(list));
    await client.typed("", s.array(item)).update("k", (one: Any) => [...one, added], keep);
    expect([await stored(), warnings]).toEqual([[...list, added], []]);
  });

  test.each<[string, Any, unknown]>([
    ["a strict object", s.strictObject({ n: s.number() }), { n: 1, note: "" }],
    ["a required field", s.object({ n: s.number(), note: s.optional(text) }), { note: "" }],
    ["an enum", s.object({ n: s.picklist(["on"]) }), { n: "paused" }],
    ["a union", s.union([kind("text"), kind("image")]), { kind: "video", size: 1 }],
  ])(
    "a value that %s rejects stays intact, and the error names a remedy",
    async (_, schema, json) => {
      await client.put("k", JSON.stringify(json));
      const view: View = client.typed("", schema);
      await expect(view.update("k", bump)).rejects.toMatchObject({ reason: "invalidValue" });
      for (const read of [reads.list, reads.live, reads.watch])
        await expect(read?.(view)).rejects.toThrow("pass onInvalid");
      expect(await client.typed("", schema, { onInvalid() {} }).list()).toEqual([]);
      expect(await stored()).toEqual(json);
    },
  );
});

const User = z.object({ name: z.string(), n: z.number() });
const bob = { name: "bob", n: 1, isAdmin: true };

test("a put of a fresh value replaces the key with one request", async () => {
  const view = client.typed("", User.extend({ n: z.number().transform((n) => n * 100) }));
  await client.put("unread", JSON.stringify(bob));
  const requests = vi.spyOn(Caller.prototype, "unary");
  onTestFinished(() => requests.mockRestore());
  await view.put("unread", { name: "bob", n: 2 });
  await view.get("unread");
  await view.put("unread", { name: "bob", n: 3 });
  expect(requests.mock.calls.map(([, kind]) => kind)).toEqual(["write", "read", "write"]);
  expect(await stored("unread")).toEqual({ name: "bob", n: 3 });
});

test.each([
  { name: "eve", n: 2 },
  { name: "bob", n: 1, id: 2 },
])("a put of the unrelated value %j inherits nothing after a read", async (value) => {
  const view = client.typed("", User.extend({ id: z.number().optional() }));
  await client.put("k", JSON.stringify(bob));
  await view.get("k");
  await view.put("k", value);
  expect([await stored(), warnings.length]).toEqual([value, 1]);
});

test("a put of a copy keeps the current fields, with their digits, instead of those it read", async () => {
  const view = client.typed("", User);
  await client.put("k", JSON.stringify(bob));
  const read = await view.get("k");
  await client.put("k", '{"name":"bob","n":1,"ref":1234567890123456789}');
  const { previous } = await view.put("k", bump(read), { ...keep, prevKv: true, ttlMs: 60_000 });
  const now = await client.get("k");
  expect(now?.text).toBe('{"name":"bob","n":2,"ref":1234567890123456789}');
  expect([previous?.json(), now?.lease === 0n]).toMatchObject([{ n: 1 }, false]);
  await view.updateAll(["k", "moved"], ([one]) => [deleteKey, one]);
  expect((await client.get("moved"))?.text).toBe(now?.text);
});

test("a view that is created for each call keeps the hidden fields", async () => {
  const users = () => client.namespace("app/").typed("", User);
  await client.put("app/k", JSON.stringify(bob));
  await users().put("k", Object.assign((await users().get("k")) as Any, { n: 2 }));
  expect([await stored("app/k"), warnings]).toEqual([bump(bob), []]);
});

test("a put that reads first is not overtaken by a plain call", async () => {
  const view = client.typed("", User);
  await client.put("k", JSON.stringify(bob));
  const next = Object.assign((await view.get("k")) as Any, { n: 2 });
  const [, seen] = await Promise.all([view.put("k", next), stored(), client.delete("k")]);
  expect([seen, await stored()]).toEqual([bump(bob), undefined]);
  await client.put("k", JSON.stringify(bob));
  await Promise.all([client.delete("k"), view.put("k", next)]);
  expect(await stored()).toEqual(next);
  for (const expiry of [60, { EX: 60 }, new Date()])
    await expect(view.put("k", next, expiry as Any)).rejects.toMatchObject({
      reason: "invalidArgument",
    });
});

test("a put takes its value as input, whether or not it keeps fields", async () => {
  const view = client.typed("", User.extend({ n: z.number().transform((n) => n * 2) }));
  await client.put("k", JSON.stringify(bob));
  await view.put("k", (await view.get("k")) as Any);
  expect([await stored(), warnings]).toEqual([{ ...bob, n: 2 }, []]);
});

test("a similar replacement inherits nothing in an update", async () => {
  const view = client.typed("", z.object({ owner: User, members: z.array(User) }));
  const eve = { name: "eve", n: 1 };
  await client.put("k", JSON.stringify({ owner: bob, members: [bob] }));
  await view.update("k", (one: Any) => ({ ...one, members: [...one.members, eve] }));
  expect([await stored(), warnings]).toEqual([{ owner: bob, members: [bob, eve] }, []]);
  await view.update("k", (one: Any) => ({ ...one, owner: eve, members: [eve] }));
  expect(await stored()).toEqual({ owner: eve, members: [eve] });
});

test("an edit of a list warns if the schema filters out stored items", async () => {
  const known = z.array(User.nullable().catch(null)).transform((list) => list.filter(Boolean));
  await client.put("k", JSON.stringify({ list: [{ robot: 1 }] }));
  await client.typed("", z.object({ list: known })).update("k", () => ({ list: [bob] }));
  expect(warnings).toEqual([expect.stringContaining("in list.")]);
});

test("an update's function can parse its argument", async () => {
  const Team = z.object({ byName: z.record(z.string(), User) });
  await client.put("k", JSON.stringify({ byName: { bob } }));
  await client.typed("", Team).update("k", (one) => Team.parse(one), keep);
  expect(await stored()).toEqual({ byName: { bob } });
});

test("a get and a put keep a number behind a fallback", async () => {
  const view = client.typed("", User.extend({ size: z.number().max(50).catch(10) }));
  await client.put("k", '{"name":"bob","n":1,"size":100}');
  await view.put("k", bump(await view.get("k")), keep);
  expect(await stored()).toEqual({ name: "bob", n: 2, size: 100 });
});

test("a put of a copy replaces a value that has become invalid", async () => {
  const view = client.typed("", User);
  await client.put("k", JSON.stringify(bob));
  const read = await view.get("k");
  await client.put("k", "{");
  await view.put("k", bump(read), keep);
  expect(await stored()).toEqual({ name: "bob", n: 2 });
});

test("a view keeps the fields of more keys than it remembers", async () => {
  const keys = Array.from({ length: 10_100 }, (_, at) => `many/${at}`);
  for (let at = 0; at < keys.length; at += 100) {
    const puts = keys.slice(at, at + 100).map((key) => op.put(key, JSON.stringify(bob)));
    await client
      .txn()
      .do(...puts)
      .commit();
  }
  const view = client.typed("many/", User);
  const last = (await view.list()).at(-1) as Any;
  await view.put(last.key, Object.assign(last.value, { n: 2 }));
  expect(await stored(`many/${last.key}`)).toEqual(bump(bob));
});

test("values carry no marks outside an update's function", async () => {
  const view = client.typed("", z.array(User));
  await client.put("k", JSON.stringify([bob, bob]));
  const seen: unknown[] = [(await view.get("k"))?.[0]];
  const { current } = await view.update("k", (list: Any) => {
    seen.push(list.shift(), { ...list[0] });
    return seen.slice(-1) as Any;
  });
  const failing = view.update("k", (list) => Promise.reject(seen.push(list?.[0])));
  await expect(failing).rejects.toBe(4);
  expect([...seen, current?.[0]]).toStrictEqual(Array(5).fill({ name: "bob", n: 1 }));
});
