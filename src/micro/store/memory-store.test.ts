import { expect, test } from "vitest";
import { ManualClock } from "../../io/testing/manual-clock.ts";
import { MemoryStore } from "./memory-store.ts";

test("reclaims expired records of one table to make room in another", async () => {
  const clock = new ManualClock();
  const store = new MemoryStore({ bytesMax: 10 }, { clock });
  await store.table("sessions").write("a", "12345678", { ttlMs: 1_000 });
  await expect(store.write("b", "12345678")).rejects.toThrow("Delete records");
  clock.advance(1_000);
  await store.write("b", "12345678");
  expect(await store.list()).toEqual(["b"]);
});

test("stays within its limit when a write replaces an expired record", async () => {
  const clock = new ManualClock();
  const store = new MemoryStore({ bytesMax: 10 }, { clock });
  await store.write("a", "123", { ttlMs: 1_000 });
  await store.write("b", "12345");
  clock.advance(1_000);
  await expect(store.write("a", "12345")).rejects.toThrow("holds 6 of at most 10 bytes");
});
