// The steps of scripts on locks, elections, leases, kept keys and watches. Each is a short sequence.

import type { Client } from "../../../src/client/index.ts";
import { type DrawStep, drawKey, type Library, type Model, ttlMs } from "./step.ts";

export const recipeSteps: readonly DrawStep[] = [
  sequence(
    "a guarded write before and after an unlock",
    async (client, key, value, { op }) => {
      const lock = await client.lock("lock", { ttlMs });
      const rival = await client.tryLock("lock", { ttlMs });
      const write = (text: string) => client.txn().when(lock.isOurs).do(op.put(key, text)).commit();
      const [before] = await Promise.all([write(value), lock.unlock()]);
      return { rival, before, after: await write("late"), held: lock.held };
    },
    (model, key, value) =>
      model.put(key, value, false) && {
        rival: undefined,
        before: { succeeded: true },
        after: { succeeded: false },
        held: false,
      },
  ),
  sequence(
    "a term in office",
    async (client, _, value) => {
      const election = client.election("election");
      const leadership = await election.campaign("first", { ttlMs });
      await Promise.all([leadership.proclaim("second"), leadership.proclaim(value)]);
      const published = (await election.leader())?.text;
      await leadership.resign();
      return [
        published,
        await election.leader(),
        await leadership.proclaim("late").catch((error) => error),
      ];
    },
    (_, __, value) => [value, undefined, { error: "failedPrecondition" }],
  ),
  sequence(
    "a put with a lease that is then revoked",
    async (client, key, value) => {
      const lease = await client.lease({ ttlMs });
      await client.put(key, value, { lease });
      return [await client.get(key), await lease.revoke(), await client.get(key)];
    },
    putAndLose,
  ),
  sequence(
    "a kept key whose owner then closes",
    async (client, key, value, { KeptKeys }) => {
      const kept = new KeptKeys(client, { ttlMs });
      await kept.put(key, value);
      return [await client.get(key), await kept.close(), await client.get(key)];
    },
    putAndLose,
  ),
  sequence(
    "a read and a watch of an earlier revision",
    async (client, key, value) => {
      const [{ revision }] = await Promise.all([client.put(key, value), client.delete(key)]);
      const seen: unknown[] = [await client.get(key, { revision })];
      for await (const event of client.watch(key, { startRevision: revision, prevKv: true }))
        if (seen.push(event) === 3) break;
      return seen;
    },
    (model, key, text) => {
      model.delete(key);
      return [{ text }, { type: "put", kv: { text } }, { type: "delete" }];
    },
  ),
];

function sequence(
  name: string,
  run: (client: Client, key: string, value: string, library: Library) => Promise<unknown>,
  apply: (model: Model, key: string, value: string) => unknown,
): DrawStep {
  return (random, value) => {
    const key = drawKey(random, "kv/");
    return {
      text: `${name}, on ${key}`,
      mustBeAwaited: true,
      run: (client, library) => run(client, key, value, library),
      apply: (model) => apply(model, key, value),
    };
  };
}

function putAndLose(model: Model, key: string, text: string): unknown {
  model.delete(key);
  return [{ text, isLeased: true }, undefined, undefined];
}
