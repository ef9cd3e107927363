import { afterAll, beforeEach, expect, expectTypeOf, onTestFinished, test, vi } from "vitest";
import { z } from "zod";
import { Portal } from "../../portal.ts";
import { allKeys, Client, deleteKey, op, prefix } from "../index.ts";
import { FaultyLink } from "../testing/faulty-link.ts";

const portal = await Portal.start({ memory: true });
const client = portal.client.namespace("team/");
const User = z.object({ age: z.number() }).refine(async ({ age }) => age >= 0);
const users = client.typed("users/", User);
const invalid = {
  reason: "invalidValue",
  key: "users/bad",
  message: expect.stringContaining('"users/bad"'),
};
const patienceMs = 60_000;

beforeEach(async () => void (await client.delete(allKeys)));
afterAll(() => portal.close());

test("writes, reads, lists, updates and watches values", async () => {
  const { revision } = await users.put("ann", { age: 1 });
  await client.put("users0", "outside the prefix");
  expectTypeOf(await users.get("ann")).toEqualTypeOf<{ age: number } | undefined>();
  expect(await users.list()).toEqual([{ key: "ann", value: { age: 1 }, revision }]);
  expect([await users.count(), await users.count(prefix("b"))]).toEqual([1, 0]);
  const watcher = users.watch();
  await watcher.ready;
  const moved = await users.updateAll(["ann", "bob"], ([ann]) => [deleteKey, ann]);
  expect(moved.current).toEqual([undefined, { age: 1 }]);
  const seen = [];
  for await (const event of watcher) if (seen.push(event) === 2) break;
  expect(seen).toEqual([
    { type: "delete", key: "ann", revision: moved.revision },
    { type: "put", key: "bob", value: { age: 1 }, revision: moved.revision },
  ]);
});

test.each([null, false, 0, ""])("treats %j as a value", async (value) => {
  const any = client.typed("", z.unknown());
  expect(await any.update("k", () => value)).toMatchObject({ changed: true, current: value });
  await using live = await any.live();
  expect([await any.get("k"), live.get("k")]).toEqual([value, value]);
});

test("stores defaults, drops stripped fields and applies a transform once", async () => {
  let ids = 0;
  await client
    .typed("", z.object({ id: z.number().default(() => ++ids) }))
    .put("k", { secret: 1 } as never);
  expect((await client.get("k"))?.text).toMatch(/^{"id":\d+}$/);
  const doubled = client.typed(
    "",
    z.number().transform((n) => 2 * n),
  );
  await doubled.put("k", 2);
  expect(await doubled.get("k")).toBe(4);
});

test("a put keeps its order among the client's other writes", async () => {
  await Promise.all([client.typed("", z.number()).put("k", 1), client.delete("k")]);
  expect(await client.count("k")).toBe(0);
});

test("writes keep their order behind a check that is slow, fails or hangs", async () => {
  const check = async (n: number) => {
    if (n === 1) await client.get("k");
    return n === 0 ? new Promise(() => undefined) : n > 0;
  };
  const view = client.typed("", z.number().refine(check));
  await Promise.all([view.put("a", 1), view.put("b", 1), view.put("a", 2), view.delete("b")]);
  expect(await view.list()).toMatchObject([{ key: "a", value: 2 }]);
  await Promise.all([
    expect(view.put("a", 0, { timeoutMs: 20 })).rejects.toThrow(/schema|before the write/),
    expect(view.put("a", -1)).rejects.toMatchObject({ reason: "invalidValue" }),
    view.put("a", 3),
  ]);
  expect(await view.get("a")).toBe(3);
});

test("refuses to write a value that it could not read", async () => {
  await expect(users.put("bad", { age: -1 })).rejects.toMatchObject(invalid);
  await expect(users.update("bad", () => ({ age: Number.NaN }))).rejects.toMatchObject(invalid);
  await expect(client.typed("users/", z.date()).put("bad", new Date())).rejects.toMatchObject(
    invalid,
  );
  expect(await users.count()).toBe(0);
  expect(() => client.typed("users/", undefined as never)).toThrow("Standard Schema");
});

test.each(['{"age":"1"}', "{", Uint8Array.of(255)])("names the key that holds %s", async (bad) => {
  const { revision: startRevision } = await client.put("users/bad", bad);
  await users.put("good", { age: 1 });
  const firstEvent = async (view: typeof users) => {
    for await (const event of view.watch(allKeys, { startRevision })) return event;
  };
  for (const call of [
    () => users.get("bad"),
    () => users.list(),
    () => users.live(),
    () => users.update("bad", () => deleteKey),
    () => firstEvent(users),
  ])
    await expect(call()).rejects.toMatchObject(invalid);

  const onInvalid = vi.fn();
  const lenient = client.typed("users/", User, { onInvalid });
  await using live = await lenient.live();
  expect([...live.keys()]).toEqual(["good"]);
  expect([...(await lenient.list()), await firstEvent(lenient)]).toMatchObject([
    { key: "good" },
    { key: "good" },
  ]);
  expect(onInvalid.mock.calls).toMatchObject([[invalid], [invalid], [invalid]]);
});

test("a live map applies whole transactions and keeps the last valid value", async () => {
  const warn = vi.spyOn(process, "emitWarning").mockReturnValue();
  onTestFinished(() => warn.mockRestore());
  await users.updateAll(["ann", "bad"], () => [{ age: 1 }, { age: 2 }]);
  const onChange = vi.fn();
  await using live = await users.live({ onChange });
  const steps = [
    op.delete("users/ann"),
    op.put("users/bad", "{"),
    op.put("users/bob", '{"age":3}'),
  ];
  await live.reaches(
    (
      await client
        .txn()
        .do(...steps)
        .commit()
    ).revision,
    patienceMs,
  );
  expect(JSON.stringify(live)).toBe('{"bad":{"age":2},"bob":{"age":3}}');
  expect(onChange.mock.calls).toEqual([[["ann", "bob"]]]);
  expect(warn.mock.calls).toMatchObject([[invalid]]);
  expect(() => (live as unknown as Map<string, unknown>).delete("bob")).toThrow("Cannot change");
  await expect(client.live("users/", { maxBytes: 1 })).rejects.toThrow("too much data");
});

test("a live map survives a compaction while it is disconnected, and ends with its client", async () => {
  await using link = await FaultyLink.to(portal.endpoints[0]);
  await using other = new Client(link.address);
  await client.put("a", "1");
  const live = await other.live("team/");
  link.isRefusing = true;
  link.cut();
  await client.delete("a");
  const { revision } = await client.put("b", "2");
  await client.kv.compact(revision);
  expect([...live]).toEqual([["a", "1"]]);
  link.isRefusing = false;
  await live.reaches(revision, patienceMs);
  await other.close();
  expect([...live]).toEqual([["b", "2"]]);
  expect(await live.reaches(revision + 1, Number.POSITIVE_INFINITY)).toBe(false);
  await expect(other.live("team/")).rejects.toMatchObject({ reason: "closed" });
});

test.each([
  ["a synchronous", z.object({ n: z.number() })],
  ["an asynchronous", z.object({ n: z.number() }).refine(async () => true)],
])("calls on one key keep their order with %s schema", async (_, schema) => {
  const warn = vi.spyOn(process, "emitWarning").mockReturnValue();
  onTestFinished(() => warn.mockRestore());
  const view = client.typed("", schema);
  const add = () => view.update("k", (one) => ({ n: (one?.n ?? 0) + 1 }), { ttlMs: 60_000 });
  // The first put reads the key again, to keep the field that the view strips.
  await client.put("k", '{"n":0,"note":""}');
  await view.get("k");
  const results = await Promise.all([
    view.put("k", { n: 10 }, { ttlMs: 60_000, hidden: "keep" }),
    view.get("k"),
    add(),
    view.get("k"),
    view.delete("k"),
    view.get("k"),
    add(),
    view.put("k", { n: 20 }),
    view.delete(allKeys),
    view.get("k"),
  ]);
  expect([1, 3, 5, 9].map((at) => results[at])).toEqual([
    { n: 10 },
    { n: 11 },
    undefined,
    undefined,
  ]);
  expect([results[6].current, warn.mock.calls]).toEqual([{ n: 1 }, []]);
});

test("concurrent updates of a counter get their own results and pass their options on", async () => {
  const counters = client.typed("", z.number().max(99));
  const options = { initialTtlMs: 60_000, sharesLease: true };
  const results = await Promise.allSettled(
    Array.from({ length: 100 }, () => counters.update("hits", (n = 0) => n + 1, options)),
  );
  expect(
    results.map((one) => (one.status === "fulfilled" ? one.value.current : one.reason.reason)),
  ).toEqual([...Array.from({ length: 99 }, (_, at) => at + 1), "invalidValue"]);
  await counters.put("other", 1, { ttlMs: 60_000, sharesLease: true });
  // Only a shared lease starts with a slack. The keys get different ones if a period ends between them.
  for (const key of ["hits", "other"]) {
    const lease = (await client.get(key))?.lease ?? 0n;
    expect(await client.leases.timeToLive(lease)).toMatchObject({ grantedTtlMs: 63_000 });
  }
});

test("an asynchronous schema can read another key of its own view", async () => {
  const hasParent = async (parent: string): Promise<boolean> => {
    await client.get("k");
    return !parent || (await tree.get(parent)) !== undefined;
  };
  const tree = client.typed("", z.string().refine(hasParent));
  await tree.put("root", "");
  await tree.put("leaf", "root");
  expect(await tree.get("leaf")).toBe("root");
});
