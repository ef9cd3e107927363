import { expect, test } from "vitest";
import { session } from "./request.ts";
import { cachedResponse, cacheResponse } from "./response-cache.ts";

test("clears cached responses on sign-out", () => {
  session.set({ state: "signed-in", hasScheduler: true });
  cacheResponse("/api/keys?prefix=private/", { count: 1 });
  expect(cachedResponse("/api/keys?prefix=private/")).toEqual({ count: 1 });
  session.set({ state: "signed-out", hasScheduler: true });
  session.set({ state: "signed-in", hasScheduler: true });
  expect(cachedResponse("/api/keys?prefix=private/")).toBeUndefined();
});
