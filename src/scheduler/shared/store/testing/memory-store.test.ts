// Tests the model's fault injection, and how a LiveView recovers from it.

import { expect, test, vi } from "vitest";
import { ignoreStalls } from "../../../../../test/support/ignore-stalls.ts";
import { patience } from "../../../../base/testing/patience.ts";
import { LiveView } from "../../../../client/watch/live-view.ts";
import { systemClock } from "../../../../io/time/clock.ts";
import { MemoryStore } from "./memory-store.ts";

ignoreStalls();

test("a partitioned client cannot write, and its lease expires", async () => {
  const store = new MemoryStore(systemClock);
  const client = store.client({ timeoutMs: 50 });
  const lease = await client.grantLease(300);
  await client.commit([], [{ put: "here", value: "", lease: lease.id }]);
  client.cut();
  await expect(client.commit([], [{ put: "x", value: "" }])).rejects.toMatchObject({
    reason: "deadlineExceeded",
  });
  await vi.waitFor(() => expect(lease.lost.aborted).toBe(true), patience);
  await vi.waitFor(() => expect(store.read([""]).entries).toEqual([]), patience);
  client.heal();
  expect((await client.commit([], [{ put: "x", value: "" }])).committed).toBe(true);
});

test("a request whose response is lost times out but takes effect", async () => {
  const store = new MemoryStore(systemClock);
  const client = store.client({ timeoutMs: 20, losesReply: () => true });
  await expect(client.commit([], [{ put: "x", value: "" }])).rejects.toThrow("did not respond");
  expect(store.read(["x"]).entries).toHaveLength(1);
});

test("a view reloads after compaction and reports only the differences", async () => {
  const store = new MemoryStore(systemClock);
  store.commit(
    [],
    [
      { put: "a", value: "1" },
      { put: "b", value: "1" },
      { put: "c", value: "1" },
    ],
  );
  const client = store.client();
  const onChange = vi.fn();
  const view = new LiveView({ prefixes: [""], onChange }, { store: client });
  await view.ready;
  client.cut();
  store.commit([], [{ put: "a", value: "2" }, { delete: "b" }]);
  store.forgetHistory();
  client.heal();
  expect(await view.reaches(store.revision, 10_000)).toBe(true);
  expect(onChange).toHaveBeenCalledTimes(2);
  const changes = onChange.mock.lastCall?.[0].map(({ type, entry }: never) => [type, entry]);
  expect(changes).toMatchObject([
    ["put", { key: "a" }],
    ["delete", { key: "b" }],
  ]);
  expect([...view.under("").keys()]).toEqual(["a", "c"]);
  await view.close();
});

test("a view that exceeds its size limit keeps its contents and reports the failure", async () => {
  const store = new MemoryStore(systemClock);
  const view = new LiveView({ prefixes: [""], bytesMax: 100 }, { store: store.client() });
  await view.ready;
  store.commit([], [{ put: "a", value: "x".repeat(200) }]);
  await vi.waitFor(() => expect(view.failure).toBeInstanceOf(RangeError), patience);
  expect(view.under("").size).toBe(0);
  store.commit([], [{ put: "a", value: "x" }]);
  await vi.waitFor(() => expect(view.failure).toBeUndefined(), patience);
  expect(view.under("").size).toBe(1);
  await view.close();
});
