import { expect, test, vi } from "vitest";
import { patience } from "../../../base/testing/patience.ts";
import { systemClock } from "../../../io/time/clock.ts";
import { keys, prefixes } from "../../shared/model/keys.ts";
import { MemoryStore } from "../../shared/store/testing/memory-store.ts";
import { readLog } from "./read-log.ts";

test("aborting deletes the request even if the reader does not ask for another chunk", async () => {
  const store = new MemoryStore(systemClock);
  const requests = () => store.read([prefixes.logRequests]).entries;
  const left = new AbortController();
  const place = { agent: "one", worker: "demo", slot: "0" };
  const options = { lines: 10, follow: true, signal: left.signal };
  const log = readLog(store.client(), place, options);
  const first = log.next();
  await vi.waitFor(() => expect(requests()).toHaveLength(1), patience);
  const id = requests()[0]?.key.split("/").at(-1) as string;
  store.commit([], [{ put: keys.logChunk(id, 0), value: "line\n" }]);
  expect(Buffer.from((await first).value ?? "").toString()).toBe("line\n");
  left.abort();
  await vi.waitFor(() => expect(requests()).toEqual([]), patience);
  expect((await readLog(store.client(), place, options).next()).done).toBe(true);
});
