import { expect, test } from "vitest";
import { patience } from "../../base/testing/patience.ts";
import { Portal } from "../../portal.ts";
import { Client, ClientKeySource, isCompacted, LiveView, RolledBackError } from "../index.ts";
import { FaultyLink } from "../testing/faulty-link.ts";

async function storeWith(values: readonly string[]): Promise<Portal> {
  const portal = await Portal.start({ memory: true });
  for (const value of values) await portal.client.put("key", value);
  return portal;
}

test.each([
  ["a lower revision", ["x"]],
  ["the same revision", ["a", "b", "x"]],
  ["a higher revision", ["a", "b", "y", "z", "x"]],
])(
  "a watch fails and a view recovers if the store is replaced by one with %s",
  async (_, values) => {
    await using before = await storeWith(["a", "b", "c"]);
    await using after = await storeWith(values);
    await using link = await FaultyLink.to(before.endpoints[0]);
    await using client = new Client({ endpoints: link.address });
    await using viewClient = new Client({ endpoints: link.address });
    await using view = new LiveView(
      { prefixes: ["k"] },
      { store: new ClientKeySource(viewClient) },
    );
    const events = client.watch("key", { startRevision: 4 })[Symbol.asyncIterator]();
    await Promise.all([events.next(), view.ready]);
    // The view's watch was requested first, so it exists once this one does.
    await viewClient.watch("other").ready;
    link.target = String(after.endpoints[0]);
    link.cut();
    const failure = await events.next().catch((error: unknown) => error);
    expect(failure).toBeInstanceOf(RolledBackError);
    expect(isCompacted(failure)).toBe(true);
    await expect
      .poll(() => String.fromCharCode(...(view.get("key")?.value ?? [])), patience)
      .toBe("x");
  },
);

test("a watch survives a reconnect after the application has overwritten a delivered value", async () => {
  await using portal = await storeWith(["secret"]);
  await using link = await FaultyLink.to(portal.endpoints[0]);
  await using client = new Client({ endpoints: link.address });
  const events = client.watch("key", { startRevision: 2 })[Symbol.asyncIterator]();
  (await events.next()).value?.kv.value.fill(0);
  link.cut();
  await portal.client.put("key", "next");
  expect((await events.next()).value?.kv.text).toBe("next");
});

test("a watch on a future revision survives a reconnect after a compaction", async () => {
  await using portal = await storeWith(["a", "b"]);
  await using link = await FaultyLink.to(portal.endpoints[0]);
  await using client = new Client({ endpoints: link.address });
  const past = client.watch("key", { startRevision: 2 });
  await past.batches().next();
  const future = client.watch("key", { startRevision: 6 });
  await future.ready;
  await portal.client.kv.compact((await portal.client.put("other", "")).revision);
  link.cut();
  for (const value of ["c", "d"]) await portal.client.put("key", value);
  expect((await future[Symbol.asyncIterator]().next()).value?.kv.text).toBe("d");
});
