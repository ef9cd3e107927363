import { AsyncLocalStorage } from "node:async_hooks";
import { expect, it } from "vitest";
import type { Subchannel } from "../subchannel/subchannel.ts";
import { openText, serveText } from "../testing/loopback.ts";
import { type Picker, SpreadBalancer } from "./spread-balancer.ts";

it("runs a custom picker in the caller's async context, even for queued calls", async () => {
  const storage = new AsyncLocalStorage<string>();
  const seen: unknown[] = [];
  let first: Subchannel | undefined;
  const picker: Picker = {
    update(ready) {
      first = ready[0];
    },
    pick() {
      seen.push(storage.getStore());
      return first;
    },
  };
  const balancers = { own: () => new SpreadBalancer(picker) };
  const { client } = openText((await serveText()).address, { balancer: "own", balancers });
  await Promise.all(["Ann", "Bob"].map((name) => storage.run(name, () => client.one(""))));
  storage.disable();
  expect(seen).toEqual(["Ann", "Bob"]);
});
