import { expect, test } from "vitest";
import { keepAnswer, keptAnswer } from "./kept-answers.ts";
import { session } from "./request.ts";

test("clears cached responses on sign-out", () => {
  session.set({ state: "signed-in", hasScheduler: true });
  keepAnswer("/api/keys?prefix=private/", { count: 1 });
  expect(keptAnswer("/api/keys?prefix=private/")).toEqual({ count: 1 });
  session.set({ state: "signed-out", hasScheduler: true });
  session.set({ state: "signed-in", hasScheduler: true });
  expect(keptAnswer("/api/keys?prefix=private/")).toBeUndefined();
});
