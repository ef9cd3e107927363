import { expect, test, vi } from "vitest";
import { Status } from "../../../base/status.ts";
import { PortalError } from "../../../client/index.ts";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import { EtcdErrors } from "../../../wire/errors.ts";
import { AgentWorld } from "../../agent/testing/agent-world.ts";
import { keys, prefixes } from "../model/keys.ts";
import { CommitFence } from "./commit-fence.ts";
import type { Commit, Store } from "./store.ts";
import { MemoryStore } from "./testing/memory-store.ts";

const timeout = new PortalError(Status.DEADLINE_EXCEEDED, "no response");

test.each([
  [prefixes.states, false],
  [prefixes.endpoints, true],
])("an agent's late commit under %s changes nothing", async (prefix, stop) => {
  const world = new AgentWorld();
  const { client } = await world.start();
  const commit = client.commit.bind(client);
  let deliver: (() => Commit) | undefined;
  vi.spyOn(client, "commit").mockImplementation((conditions, changes) => {
    if (deliver || !changes.some((one) => "put" in one && one.put.startsWith(prefix)))
      return commit(conditions, changes);
    deliver = () => world.store.commit(conditions, changes);
    return Promise.reject(timeout);
  });
  world.order({ name: "web", run: { command: ["web"] }, expose: { port: 80 } });
  await world.clock.until(() => world.json(keys.endpoint("one", "web", "0"))?.state === "ready");
  if (stop) world.change("web", "0", { stop });
  await world.clock.advance(60_000);
  expect(deliver?.().committed).toBe(false);
});

function open() {
  const store = new MemoryStore(new ManualClock());
  const commit = vi.fn<Store["commit"]>(async (...steps) => store.commit(...steps));
  const newFence = () => new CommitFence({ commit, readKeys: async (some) => store.read(some) });
  return { store, commit, newFence };
}

test("another writer's failure changes no result", async () => {
  const { commit, newFence } = open();
  const [failing, other] = [newFence(), newFence()];
  const create = (fence: CommitFence, key: string) =>
    fence.commit([{ missing: key }], [{ put: key, value: "" }]);
  commit.mockRejectedValueOnce(timeout);
  await expect(create(failing, "a")).rejects.toBe(timeout);
  expect((await create(failing, "a")).committed).toBe(true);
  expect((await create(other, "b")).committed).toBe(true);
  expect((await create(other, "a")).committed).toBe(false);
});

test("a full store gets its deletions, and the rewrite follows when there is space", async () => {
  const { store, commit, newFence } = open();
  const fence = newFence();
  const remove = () => fence.commit([], [{ delete: "a" }]);
  const { code, message } = EtcdErrors.noSpace;
  commit.mockRejectedValueOnce(timeout).mockRejectedValueOnce(new PortalError(code, message));
  await expect(remove()).rejects.toBe(timeout);
  expect((await remove()).committed).toBe(true);
  await remove();
  expect(store.read([keys.commitFence]).entries).toHaveLength(1);
});
