// The faults that a cluster of three must hide from its clients. None of them ends by itself.
//
//     inject(scene)    causes the fault; `scene` has `cluster`, `leader`, `follower` and `signal`
//     losesCalls       true if the calls in flight on the faulty member may fail
//     strandsWrites    true if the writes in flight wait for the request timeout, and then fail
//     needsProxies     true if peer traffic must pass through the cluster's `network`
//     isFlood          true if the fault needs objects to list, and uses all the CPU time it can get
import { fork } from "node:child_process";
import { once } from "node:events";

const objects = { count: 20_000, perTransaction: 100, value: Buffer.alloc(500, "v") };

export const faults = {
  None: { inject: () => {} },
  "The leader stops cleanly": { inject: ({ leader }) => leader.terminate() },
  "The leader is killed": { inject: ({ leader }) => leader.kill(), losesCalls: true },
  "A follower's disk hangs": { inject: ({ follower }) => follower.disk.freeze(), losesCalls: true },
  "The leader's disk hangs": { inject: ({ leader }) => leader.disk.freeze(), losesCalls: true },
  "A follower's disk is full": { inject: ({ follower }) => follower.disk.fill() },
  "The leader's disk is full": { inject: ({ leader }) => leader.disk.fill() },
  "A follower is cut off from its peers": cutOff("follower"),
  "The leader is cut off from its peers": cutOff("leader"),
  "Another client floods lists": flood("lists"),
  "Another client floods costly writes": flood("writes"),
};

/** Writes the objects that a flood lists. */
export async function createObjects({ client }) {
  const { count, perTransaction, value } = objects;
  for (let first = 0; first < count; first += perTransaction) {
    const success = Array.from({ length: perTransaction }, (_, at) => ({
      request: { $case: "requestPut", value: { key: Buffer.from(`objects/${first + at}`), value } },
    }));
    await client.call("txn", { success });
  }
}

/** Silently holds the member's peer traffic. Its clients can still reach it. */
function cutOff(role) {
  const inject = ({ cluster, [role]: { name } }) => {
    // The network calls a sender "?" if its request, such as a probe, does not name it.
    cluster.network.partition([[name], ["?", ...cluster.names.filter((other) => other !== name)]]);
  };
  return { inject, losesCalls: true, strandsWrites: true, needsProxies: true };
}

function flood(kind) {
  const inject = async ({ leader, signal }) => {
    const child = fork(new URL("flood.mjs", import.meta.url), [kind, leader.endpoint], {
      execArgv: [],
    });
    signal.addEventListener("abort", () => child.kill());
    const [status] = await once(child, "exit");
    if (status !== null) throw new Error(`the flood exited early, with status ${status}`);
  };
  return { inject, isFlood: true };
}
