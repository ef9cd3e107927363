import { AsyncLocalStorage } from "node:async_hooks";
import { expect, test } from "vitest";
import { callAbortController } from "./call-signal.ts";

const storage = new AsyncLocalStorage<string>();

test("listeners run in the context in which they were added", async () => {
  const { signal } = callAbortController();
  const controller = callAbortController();
  const seen: (string | undefined)[] = [];
  const listen = () => seen.push(storage.getStore());
  const removed = () => seen.push("removed");
  storage.run("Ann", () => controller.signal.addEventListener("abort", listen, { once: true }));
  controller.signal.addEventListener("abort", removed);
  controller.signal.removeEventListener("abort", removed);
  const all = AbortSignal.any([signal, controller.signal]);
  storage.run("Bob", () => controller.abort(new Error("over")));
  expect(seen).toEqual(["Ann"]);
  expect([signal.aborted, all.aborted]).toEqual([false, true]);
  expect(controller.signal.reason).toEqual(new Error("over"));
});
