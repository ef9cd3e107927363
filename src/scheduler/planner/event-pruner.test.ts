import { expect, test } from "vitest";
import { silentLogger } from "../../base/log/logger.ts";
import { SteppedClock } from "../../io/testing/stepped-clock.ts";
import { keys, prefixes } from "../shared/model/keys.ts";
import { MemoryStore } from "../shared/store/testing/memory-store.ts";
import { startEventPruner } from "./event-pruner.ts";

test("keeps the newest events and deletes the rest, across several transactions", async () => {
  const clock = new SteppedClock();
  const store = new MemoryStore(clock);
  const written = Array.from({ length: 5_240 }, (_, at) => keys.event(at, "x"));
  for (const put of written) store.commit([], [{ put, value: "{}" }]);
  const pruner = startEventPruner({ store: store.client(), clock, log: silentLogger });
  const left = () => store.read([prefixes.events]).entries.map(({ key }) => key);
  await clock.advance(31_000);
  expect(left()).toEqual(written.slice(-5_000));
  pruner.cancel();
});
