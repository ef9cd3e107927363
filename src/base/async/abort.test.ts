import { getEventListeners } from "node:events";
import { expect, it } from "vitest";
import { listenForAbort, orAborted, stopListening } from "./abort.ts";

it("calls the remaining listeners of a burst in order, through one listener of Node's", () => {
  const controller = new AbortController();
  const { signal } = controller;
  const called: number[] = [];
  const listeners = [0, 1, 2, 3].map((at) => () => {
    called.push(at);
    stopListening(signal, listeners[2]!);
  });
  for (const listener of listeners) listenForAbort(signal, listener);
  stopListening(signal, listeners[1]!);
  expect(getEventListeners(signal, "abort")).toHaveLength(1);
  controller.abort();
  expect([called, getEventListeners(signal, "abort")]).toEqual([[0, 3], []]);
});

it("settles as the work does and removes its listener", async () => {
  const { signal } = new AbortController();
  const works = [
    orAborted(Promise.resolve(1), signal),
    orAborted(Promise.reject(new Error("no")), signal),
  ];
  expect(getEventListeners(signal, "abort").length).toBe(1);
  const [one, other] = await Promise.allSettled(works);
  expect(one).toEqual({ status: "fulfilled", value: 1 });
  expect(other).toMatchObject({ status: "rejected", reason: { message: "no" } });
  await Promise.resolve();
  expect(getEventListeners(signal, "abort")).toEqual([]);
});

it("rejects with the signal's reason if it aborts first, and ignores a later failure", async () => {
  const controller = new AbortController();
  let fail = (_error: Error) => {};
  const work = new Promise<never>((_resolve, reject) => {
    fail = reject;
  });
  const before = orAborted(work, controller.signal);
  controller.abort(new Error("enough"));
  await expect(before).rejects.toThrow("enough");
  await expect(orAborted(work, controller.signal)).rejects.toThrow("enough");
  // If this rejection were unhandled, it would fail the test run.
  fail(new Error("too late"));
  await new Promise((resolve) => setImmediate(resolve));
});
