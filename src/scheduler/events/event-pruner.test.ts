import { expect, test, vi } from "vitest";
import { patience } from "../../base/testing/patience.ts";
import { systemClock } from "../../io/time/clock.ts";
import { keys, prefixes } from "../model/keys.ts";
import { MemoryStore } from "../store/testing/memory-store.ts";
import { EventPruner } from "./event-pruner.ts";

test("keeps the newest events and deletes the rest, across several transactions", async () => {
  const store = new MemoryStore(systemClock);
  const written = Array.from({ length: 250 }, (_, at) => keys.event(at, "x"));
  for (const put of written) store.commit([], [{ put, value: "{}" }]);
  const pruner = new EventPruner(
    { kept: 10, intervalMs: 5 },
    { store: store.client(), clock: systemClock },
  );
  const left = () => store.read([prefixes.events]).entries.map(({ key }) => key);
  await vi.waitFor(() => expect(left()).toEqual(written.slice(-10)), patience);
  pruner.close();
});
