// Counts the function calls, promises and allocated bytes of common calls, in a member and in its client.
//
// Each function's calls are divided by the number of requests and rounded. That leaves the work which every
// request causes, and drops timers and what a batch shares, so the result does not depend on the machine's load.
import { fork } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePorts } from "../../test/support/free-ports.mjs";

/** A member counts the load of a connection's first 500 calls, and samples the later ones at random. */
const alone = { callers: 1, rounds: 100 };
const together = { callers: 100, rounds: 3 };
const workloads = {
  "put, 100 at once": { call: "put", ...together },
  "get, 100 at once": { call: "get", ...together },
  put: { call: "put", ...alone },
  get: { call: "get", ...alone },
  transaction: { call: "transaction", ...alone },
  update: { call: "update", ...alone },
  "put and its watch event": { call: "put and its watch event", ...alone },
  "new key with a TTL": { call: "new key with a TTL", ...alone },
};

/** Nothing connects to this. It determines the member's ID, and so the length of each entry. */
const advertisedUrl = "http://127.0.0.1:2380";

/** The young generation holds all that a workload allocates, so no collection distorts the count of bytes. */
const execArgv = [
  `--import=${new URL("counter.mjs", import.meta.url)}`,
  ...["--expose-gc", "--min-semi-space-size=128", "--max-semi-space-size=128"],
];
/** The member would write its compile cache in the background, during a count. */
const env = { ...process.env, NODE_DISABLE_COMPILE_CACHE: "1" };

/** Resolves to `{ calls, promises, bytes, functions }` per request, for each side of each workload. */
export async function countWork(checkout) {
  const folder = mkdtempSync(join(tmpdir(), "portal-counts-"));
  const [url, peerUrl] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
  const flags = [
    ...[`--data-dir=${folder}`, "--log-level=error", `--initial-cluster=default=${advertisedUrl}`],
    ...[`--listen-client-urls=${url}`, `--advertise-client-urls=${url}`],
    ...[`--listen-peer-urls=${peerUrl}`, `--initial-advertise-peer-urls=${advertisedUrl}`],
    ...["--heartbeat-interval=5000", "--election-timeout=50000", "--backend-batch-interval=1h"],
  ];
  const server = fork(join(checkout, "bin/portal.cjs"), ["etcd", ...flags], { execArgv, env });
  const client = fork(new URL("caller.mjs", import.meta.url), [checkout, url], { execArgv });
  const exits = [server, client].map((child) => once(child, "exit"));
  const failure = Promise.race(exits).then(() => Promise.reject(new Error("a process has exited")));
  const answerOf = (child) =>
    new Promise((resolve, reject) => {
      // A member also sends its parent a text when it is ready.
      child.removeAllListeners("message");
      child.on("message", (message) => typeof message === "object" && resolve(message));
      failure.catch(reject);
    });
  const ask = (child, message) => {
    child.send(message);
    return answerOf(child);
  };
  try {
    const results = {};
    await answerOf(client);
    // Background work, such as that after the start, can only add to a count, so the lower of two is kept.
    // The repeat follows at once, because a later workload's watch or lease would add to it too.
    for (const [name, workload] of Object.entries(workloads).flatMap((entry) => [entry, entry])) {
      await ask(client, { ...workload, rounds: 1, connects: true });
      await Promise.all([ask(server, "start"), ask(client, "start")]);
      await ask(client, workload);
      for (const [side, child] of Object.entries({ server, client })) {
        const row = `${side}: ${name}`;
        results[row] = lowerOf(perRequest(await ask(child, "stop"), workload), results[row]);
      }
    }
    return results;
  } finally {
    for (const child of [server, client]) child.kill("SIGKILL");
    await Promise.all(exits);
    rmSync(folder, { recursive: true, force: true });
  }
}

function perRequest(totals, { callers, rounds }) {
  const share = (total) => Math.round(total / (callers * rounds));
  const functions = Object.entries(totals.calls)
    .map(([place, total]) => [place, share(total)])
    .filter(([, calls]) => calls > 0);
  const calls = functions.reduce((sum, [, count]) => sum + count, 0);
  return { calls, promises: share(totals.promises), bytes: share(totals.bytes), functions };
}

function lowerOf(one, other = one) {
  const promises = Math.min(one.promises, other.promises);
  return { ...(one.calls < other.calls ? one : other), promises };
}
