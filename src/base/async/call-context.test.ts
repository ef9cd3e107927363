import { AsyncLocalStorage } from "node:async_hooks";
import { expect, test } from "vitest";
import { inOwnContext, inRootContext } from "./call-context.ts";

const storage = new AsyncLocalStorage<string>();

test("a context that a function enters is visible only to the work that it starts", async () => {
  async function enter(this: string, name: string): Promise<string | undefined> {
    storage.enterWith(name + this);
    await new Promise(setImmediate);
    return storage.getStore();
  }
  const both = [inOwnContext(enter, "!", "Ann"), inOwnContext(enter, "?", "Bob")];
  expect(storage.getStore()).toBeUndefined();
  expect(await Promise.all(both)).toEqual(["Ann!", "Bob?"]);
});

test("inOwnContext inherits the surrounding context", () => {
  const seen = storage.run("around", () => inOwnContext(() => storage.getStore(), undefined));
  expect(seen).toBe("around");
});

test("inRootContext sees neither the caller's context nor one entered by an earlier call", () => {
  const seen = storage.run("a call", () => inRootContext(() => storage.getStore()));
  expect(seen).toBeUndefined();
  inRootContext(() => storage.enterWith("left behind"));
  expect(inRootContext(() => storage.getStore())).toBeUndefined();
});
