// Runs a member under Vitest's fake timers.
import { afterEach, test, vi } from "vitest";
import useMember from "./fixture.cjs";

afterEach(() => vi.useRealTimers());

test("fake timers are installed before the import", async () => {
  vi.useFakeTimers();
  await useMember(await import("portal-kv"));
});

test("fake timers are installed while the member runs", async () => {
  await useMember(await import("portal-kv"), () => vi.useFakeTimers());
});
