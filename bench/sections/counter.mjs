// Measures `update` on one busy key, over a link with a round trip of 20 ms. Each caller increments
// the key again as soon as its previous call has returned. Run as a program, this file is one of the
// client processes.
import assert from "node:assert/strict";
import { fork } from "node:child_process";
import { once } from "node:events";
import { Client } from "../../dist/src/index.js";
import { freePorts } from "../../test/support/free-ports.mjs";
import { PeerNetwork } from "../../test/support/peer-network.mjs";
import { drive } from "../support/measure.mjs";

export const title = "A busy counter";

const loads = [
  { name: "One process, 500 callers", processes: 1, callers: 500 },
  { name: "Three processes, 50 callers each", processes: 3, callers: 50 },
];

export async function run({ start, scaled, defer, record }) {
  const store = await start();
  const [member] = store.members;
  const [port] = await freePorts(1);
  const network = new PeerNetwork();
  defer(() => network.close());
  await network.addProxy("store", port, Number(member.endpoint.split(":").at(-1)));
  network.setRule("?", "store", { delayMs: 10 });
  network.setRule("store", "?", { delayMs: 10 });
  for (const { name, processes, callers } of loads) {
    const durationMs = scaled(5_000);
    const args = [port, name, callers, durationMs].map(String);
    const results = await Promise.all(Array.from({ length: processes }, () => runProcess(args)));
    const sum = (field) => results.reduce((total, result) => total + result[field], 0);
    const [count, failures] = [sum("count"), sum("failures")];
    const stored = Number((await store.client(member).get(name)).text);
    assert.ok(stored <= count && stored >= count - failures, `${count} calls counted to ${stored}`);
    record(name, { rate: sum("rate"), p99Ms: Math.max(...results.map(({ p99Ms }) => p99Ms)) });
    record(`${name}: failed calls`, failures);
  }
}

async function runProcess(args) {
  const child = fork(import.meta.filename, args);
  const failure = once(child, "close").then(() => assert.fail("a client process has failed"));
  return (await Promise.race([once(child, "message"), failure]))[0];
}

async function increment(port, key, callers, durationMs) {
  const client = new Client(`127.0.0.1:${port}`);
  await client.get(key);
  let failures = 0;
  const startedMs = performance.now();
  const { count, p99Ms } = await drive({ inFlight: callers, durationMs }, () =>
    client.update(key, (kv) => String(Number(kv?.text ?? 0) + 1)).catch(() => failures++),
  );
  const rate = (1000 * (count - failures)) / (performance.now() - startedMs);
  return { count, failures, rate, p99Ms };
}

if (process.argv[1] === import.meta.filename) {
  const [port, key, callers, durationMs] = process.argv.slice(2);
  const result = await increment(port, key, Number(callers), Number(durationMs));
  process.send(result, () => process.disconnect());
}
