// The steps of scripts on plain keys: writes, updates, transactions, ranges and invalid calls.

import type { Random } from "../../../src/base/random.ts";
import type { Client, KeySelector, KeyValue, Operation } from "../../../src/client/index.ts";
import {
  callText,
  type DrawStep,
  drawKey,
  type Library,
  type Model,
  type Pair,
  type Step,
  someOf,
  ttlMs,
} from "./step.ts";

export const kvWrites: readonly DrawStep[] = [
  put,
  put,
  putInNamespace,
  putKeepingLease,
  remove,
  update,
  update,
  update,
  swap,
  txn,
  invalid,
  givenUp,
];
export const kvReads: readonly DrawStep[] = [get, get, get, getAll, getSorted, count, scan];

interface OperationStep extends Step {
  toOperation(library: Library): Operation<unknown>;
}

function put(random: Random, value: string): Step {
  const key = drawKey(random, "kv/");
  const options = someOf(random, { ttlMs, prevKv: true, repeatable: true, timeoutMs: Infinity });
  const text = random.pick([value, value, value, "", `${value} €\n`]);
  const given = random.chance(0.3) ? Buffer.from(text) : text;
  return {
    text: callText("put", key, text, options),
    run: (client) => client.put(key, given, options),
    apply(model) {
      const previous = options.prevKv && model.get(key);
      model.put(key, text, "ttlMs" in options);
      return { previous };
    },
  };
}

function putInNamespace(random: Random, value: string): OperationStep {
  const key = drawKey(random);
  return {
    text: callText("put in kv/", key, value),
    run: (client) => client.namespace("kv/").put(key, value),
    toOperation: ({ op }) => op.put(`kv/${key}`, value),
    apply: (model) => model.put(`kv/${key}`, value, false) && {},
  };
}

function putKeepingLease(random: Random, value: string): Step {
  const key = drawKey(random, "kv/");
  return {
    text: callText("put with ignoreLease", key, value),
    run: (client) => client.put(key, value, { ignoreLease: true }),
    apply: (model) => (model.get(key) ? model.put(key, value) && {} : { error: "keyNotFound" }),
  };
}

function remove(random: Random): OperationStep {
  const [selector, select] = drawSelector(random);
  const options = someOf(random, { prevKv: true });
  return {
    text: callText("delete", selector, options),
    run: (client) => client.delete(selector, options),
    toOperation: ({ op }) => op.delete(selector, options),
    apply(model) {
      const pairs = select(model).filter(({ key }) => model.delete(key));
      return { deleted: pairs.length, previous: options.prevKv ? pairs : [] };
    },
  };
}

function update(random: Random, value: string): Step {
  const key = drawKey(random, "kv/");
  const kind = random.pick(["append", "append", "append", "async", "keep", "delete", "throw"]);
  const options = random.pick<{ ttlMs?: number }>([{}, {}, {}, { ttlMs }]);
  const append = (old?: { text: string }) => `${old?.text.slice(-20) ?? ""}+${value}`;
  return {
    text: callText("update", key, kind, value, options),
    run: (client, { deleteKey }) =>
      client.update(
        key,
        (old) => {
          if (kind === "throw") throw new Error(value);
          if (kind === "keep") return undefined;
          if (kind === "delete") return deleteKey;
          return kind === "async" ? Promise.resolve(append(old)) : append(old);
        },
        options,
      ),
    apply(model) {
      if (kind === "throw") return { error: value };
      if (kind === "keep") return { changed: false, current: model.get(key) };
      if (kind === "delete") return { changed: model.delete(key), current: undefined };
      return {
        changed: true,
        current: model.put(key, append(model.get(key)), options.ttlMs ? true : undefined),
      };
    },
  };
}

function swap(random: Random, value: string): Step {
  const keys = random.shuffle(["kv/a", "kv/ab", "kv/b"]).slice(1);
  const change = (pairs: readonly ({ text: string } | undefined)[]) =>
    pairs.map((old) => `${old?.text.slice(-20)}~${value}`).reverse();
  return {
    text: callText("updateAll", keys, value),
    run: (client) => client.updateAll(keys, change),
    apply: (model) => ({
      current: change(keys.map((key) => model.get(key))).map((text, at) =>
        model.put(keys[at] as string, text),
      ),
    }),
  };
}

/** Both branches write, and the transaction reads only the keys that it may write. */
function txn(random: Random, value: string): Step {
  const key = drawKey(random, "kv/");
  const target = random.pick(["version", "createRevision", "modRevision", "value"] as const);
  const other = random.pick([putInNamespace, remove])(random, value);
  const isNested = random.chance(0.3);
  return {
    text: callText("txn", target, key, value, other.text),
    run(client, library) {
      const { compare, op } = library;
      const condition =
        target === "value" ? compare.value(key, ">", "v") : compare[target](key, ">", 0);
      const inner = client
        .txn()
        .when(condition)
        .do(op.get(key), op.put(key, value))
        .otherwise(other.toOperation(library));
      return isNested ? client.txn().do(inner).commit() : inner.commit();
    },
    apply(model) {
      const old = model.get(key);
      const succeeded = old !== undefined && (target !== "value" || old.text > "v");
      const results = succeeded ? [old, model.put(key, value, false) && {}] : [other.apply(model)];
      return isNested ? { results: [{ succeeded, results }] } : { succeeded, results };
    },
  };
}

function invalid(random: Random, value: string): Step {
  const key = drawKey(random, "kv/");
  const [error, run] = random.pick<[string, Step["run"]]>([
    ["invalidArgument", (client) => client.put(key, undefined as never)],
    ["invalidArgument", (client) => client.put(key, value, { ttlMs: -1 })],
    ["invalidArgument", (client) => client.getAll(key, { limit: 1.5 })],
    ["invalidArgument", (client) => client.updateAll([key, key], () => undefined)],
    ["invalidArgument", (client) => client.updateAll([key], () => [value, value])],
    ["leaseNotFound", (client) => client.put(key, value, { lease: 7n })],
    ["futureRevision", (client) => client.get(key, { revision: 2 ** 40 })],

    [
      "duplicateKey",
      (client, { op }) => client.txn().do(op.put(key, value), op.put(key, "")).commit(),
    ],
  ]);
  return { text: `${run} on ${key}`, run, apply: () => ({ error }) };
}

function givenUp(random: Random, value: string): Step {
  const key = drawKey(random, "kv/");
  const error = random.pick(["canceled", "deadlineExceeded"]);
  const options =
    error === "canceled" ? { signal: AbortSignal.abort() } : { deadline: new Date(1) };
  const run = random.pick<Step["run"]>([
    (client) => client.get(key, options),
    (client) => client.put(key, value, options),
    (client) => client.put(key, value, { ...options, ttlMs }),
    (client) => client.delete(key, options),
    (client) => client.update(key, () => value, options),
    (client, { op }) => client.txn().do(op.put(key, value)).commit(options),
  ]);
  return { text: `${run} on ${key}, ${error}`, run, apply: () => ({ error }) };
}

function get(random: Random): Step {
  const key = drawKey(random, "kv/");
  return {
    text: callText("get", key),
    run: (client) => client.get(key),
    apply: (model) => model.get(key),
  };
}

function getAll(random: Random): Step {
  const options = someOf(random, {
    limit: random.between(1, 3),
    keysOnly: true,
    order: "descending",
  });
  return rangeStep(
    random,
    callText("getAll", options),
    (client, selector) => client.getAll(selector, options),
    (pairs) => {
      const kvs = (options.order ? pairs.toReversed() : pairs).slice(0, options.limit);
      return {
        count: pairs.length,
        more: kvs.length < pairs.length,
        kvs: options.keysOnly ? kvs.map(({ key }) => ({ key, text: "" })) : kvs,
      };
    },
  );
}

/** The model has no revisions, so only a comparison of releases checks this order. */
function getSorted(random: Random): Step {
  const options = {
    sortBy: random.pick(["version", "createRevision", "modRevision", "value"] as const),
    ...someOf(random, { minModRevision: 1, maxCreateRevision: 1, limit: 2 }),
  };
  return rangeStep(
    random,
    callText("getAll", options),
    (client, selector) => client.getAll(selector, options),
    ({ length }) => ({ count: length }),
  );
}

function count(random: Random): Step {
  return rangeStep(
    random,
    "count",
    (client, selector) => client.count(selector),
    ({ length }) => length,
  );
}

function scan(random: Random): Step {
  const options = someOf(random, { minModRevision: 1, timeoutMs: Infinity });
  return {
    text: callText("scan", options),
    mustBeAwaited: true,
    async run(client) {
      const pairs: KeyValue[] = [];
      for await (const pair of client.kv.scan({ prefix: "kv/" }, options)) pairs.push(pair);
      return pairs;
    },
    apply: (model) => model.list("kv/"),
  };
}

function rangeStep(
  random: Random,
  name: string,
  read: (client: Client, selector: KeySelector) => Promise<unknown>,
  expect: (pairs: Pair[]) => unknown,
): Step {
  const [selector, select] = drawSelector(random);
  return {
    text: callText(name, selector),
    mustBeAwaited: true,
    run: (client) => read(client, selector),
    apply: (model) => expect(select(model)),
  };
}

function drawSelector(random: Random): [KeySelector, (model: Model) => Pair[]] {
  const from = drawKey(random, "kv/");
  const [selector, isSelected] = random.pick<[KeySelector, (key: string) => boolean]>([
    [from, (key) => key === from],
    [{ prefix: from }, (key) => key.startsWith(from)],
    [{ from, to: "kv0" }, (key) => key >= from],
    [{ from: "kv/", to: from }, (key) => key < from],
  ]);
  return [selector, (model) => model.list("kv/").filter(({ key }) => isSelected(key))];
}
