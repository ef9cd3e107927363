import { AsyncLocalStorage } from "node:async_hooks";
import { expect, test } from "vitest";
import { inOwnContext, inRootContext } from "./call-context.ts";

const storage = new AsyncLocalStorage<string>();

test("what a function enters is there for all that it starts, and for nobody else", async () => {
  async function enter(this: string, name: string): Promise<string | undefined> {
    storage.enterWith(name + this);
    await new Promise(setImmediate);
    return storage.getStore();
  }
  const both = [inOwnContext(enter, "!", "Ann"), inOwnContext(enter, "?", "Bob")];
  expect(storage.getStore()).toBeUndefined();
  expect(await Promise.all(both)).toEqual(["Ann!", "Bob?"]);
});

test("a function's own context begins as the one around it", () => {
  const seen = storage.run("around", () => inOwnContext(() => storage.getStore(), undefined));
  expect(seen).toBe("around");
});

test("what is begun outside of calls knows nothing of the one that began it", () => {
  const seen = storage.run("a call", () => inRootContext(() => storage.getStore()));
  expect(seen).toBeUndefined();
  inRootContext(() => storage.enterWith("left behind"));
  expect(inRootContext(() => storage.getStore())).toBeUndefined();
});
