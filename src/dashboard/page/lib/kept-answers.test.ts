import { expect, test } from "vitest";
import { cachedResponse, cacheResponse } from "./kept-answers.ts";
import { session } from "./request.ts";

test("clears cached responses on sign-out", () => {
  session.set({ state: "signed-in", hasScheduler: true });
  cacheResponse("/api/keys?prefix=private/", { count: 1 });
  expect(cachedResponse("/api/keys?prefix=private/")).toEqual({ count: 1 });
  session.set({ state: "signed-out", hasScheduler: true });
  session.set({ state: "signed-in", hasScheduler: true });
  expect(cachedResponse("/api/keys?prefix=private/")).toBeUndefined();
});
