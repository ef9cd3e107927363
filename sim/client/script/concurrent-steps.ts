// The steps of concurrent programs, whose updates have async functions that use the store themselves.
// A function ignores what it has read, so the sequential model still decides every result.

import { setTimeout as sleep } from "node:timers/promises";
import type { Random } from "../../../src/base/random.ts";
import type { Client } from "../../../src/client/index.ts";
import { callText, type DrawStep, drawKey, type Library, type Step } from "./step.ts";

export const concurrentSteps: readonly DrawStep[] = [update, update, update, update, put, read];

function update(random: Random, value: string): Step {
  const own = random.pick([[], [], [`kv/orders/${value}`], ["kv/total"]]);
  const keys = [drawKey(random, "kv/"), ...own];
  const changes = keys.map(() => random.chance(0.7));
  const waits = Array.from({ length: random.below(3) }, () =>
    random.pick([read, read, pause])(random),
  );
  const clones = random.chance(0.3);
  const change = (pairs: readonly ({ text: string } | undefined)[]) =>
    pairs.map((old, at) => (changes[at] ? `${old?.text.slice(-20)}+${value}` : undefined));
  return {
    text: callText("updateAll", keys, changes, ...waits.map(({ text }) => text)),
    async run(client, library) {
      const result = await client.updateAll(keys, async (pairs) => {
        if (clones) structuredClone(pairs);
        for (const wait of waits) await wait.run(client, library);
        return change(pairs);
      });
      const { revision, current } = structuredClone(result);
      const numbers = [
        revision,
        ...current.flatMap((kv) => (kv ? [kv.modRevision, kv.version] : [])),
      ];
      if (!numbers.every(Number.isInteger)) throw new Error(`${numbers} are not all integers`);
      return result;
    },
    apply(model) {
      const texts = change(keys.map((key) => model.get(key)));
      return {
        current: keys.map((key, at) => (texts[at] ? model.put(key, texts[at]) : model.get(key))),
      };
    },
  };
}

function put(random: Random, value: string): Step {
  const keys = [drawKey(random, "kv/"), ...random.pick([[], ["kv/total"]])];
  return {
    text: callText("txn of puts", keys, value),
    run: (client, { op }) =>
      client
        .txn()
        .do(...keys.map((key) => op.put(key, value)))
        .commit(),
    apply(model) {
      for (const key of keys) model.put(key, value, false);
      return { succeeded: true };
    },
  };
}

function read(random: Random): Step {
  const key = random.pick([drawKey(random, "kv/"), "kv/total"]);
  const [text, run] = random.pick<[string, Step["run"]]>([
    [`get ${key}`, (client) => client.get(key)],
    ["count the orders", (client) => client.count({ prefix: "kv/orders/" })],
    ["getAll", (client) => client.getAll({ prefix: "kv/" })],
    [
      `get ${key} and kv/b`,
      (client, { op }) => client.txn().do(op.get(key), op.get("kv/b")).commit(),
    ],
  ]);
  const discard = async (client: Client, library: Library) => void (await run(client, library));
  return { text, run: discard, apply: () => undefined };
}

function pause(random: Random): Step {
  const ms = random.between(1, 10);
  return { text: `sleep ${ms} ms`, run: () => sleep(ms), apply: () => undefined };
}
