// Compares membership changes on Portal and etcd. The real etcdctl runs the same steps on three
// etcd members and on three Portal members with the same names, addresses and cluster token. The
// output, exit status, peer HTTP endpoints and first log entries must be identical.

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { beforeAll, describe, test } from "vitest";
import { portalScript } from "../../support/servers.mjs";
import { ComparedCluster, members } from "./compared-cluster.mjs";

/**
 * Time to wait for the strict reconfiguration check, which requires peers to have been connected
 * for 5 s.
 */
const healthyMs = 5500;
const [m0, m1, m2, m3, m4] = members;

const add = (member, ...flags) => [
  "member",
  "add",
  member.name,
  `--peer-urls=${member.peer}`,
  ...flags,
];
const moveTo = (cluster, member) => ["move-leader", cluster.id(member)];
const update = (cluster, member, urls) => [
  "member",
  "update",
  cluster.id(member),
  `--peer-urls=${urls}`,
];
const leaderOnly = (text) =>
  JSON.stringify(JSON.parse(text).map(({ Status }) => Status.leader === Status.header.member_id));
const hashOnly = (text) => {
  const all = JSON.parse(text).map(({ HashKV }) => `${HashKV.hash} at ${HashKV.hash_revision}`);
  return [...new Set(all)].join(", ");
};

/** Each step acts on the cluster, in this order, and resolves to the text to compare. */
const changes = {
  "add before the peers have been connected for 5 s": async (cluster) => {
    await cluster.start([m0, m1, m2], [m0, m1, m2], "new");
    // On a busy machine, the start alone takes over 5 s. A restart renews a follower's connections.
    const follower = await cluster.follower();
    const observer = follower === m0 ? m1 : m0;
    await cluster.kill(follower);
    await cluster.waitForConnection(observer, follower, false);
    await cluster.start([follower], [m0, m1, m2], "new", false);
    await cluster.waitForConnection(observer, follower, true);
    const output = await cluster.ctl(add(m3), observer);
    await cluster.waitForLeader(follower);
    return output;
  },
  "members of a new cluster": (cluster) => cluster.ctl(["member", "list"]),
  "members as JSON": (cluster) => cluster.ctl(["member", "list", "-w", "json"]),
  "members as a table": (cluster) => cluster.ctl(["member", "list", "-w", "table"]),
  put: (cluster) => cluster.ctl(["put", "a", "1"]),
  "GET /members": (cluster) => cluster.request("/members"),
  "GET /version": (cluster) => cluster.request("/version"),
  "GET /downgrade/enabled": (cluster) => cluster.request("/downgrade/enabled"),
  "GET an unknown path": (cluster) => cluster.request("/nothing"),
  "POST /members": (cluster) => cluster.request("/members", { method: "POST" }),
  "GET /leases": (cluster) => cluster.request("/leases"),
  "POST /members/promote with an unknown id": (cluster) =>
    cluster.request("/members/promote/77", {
      method: "POST",
    }),
  "POST /members/promote with a malformed id": (cluster) =>
    cluster.request("/members/promote/x", {
      method: "POST",
    }),
  "add at an address in use": async (cluster) => {
    await sleep(healthyMs);
    return cluster.ctl(add({ name: "x", peer: m0.peer }));
  },
  "add a learner": (cluster) => cluster.ctl(add(m3, "--learner")),
  "add one learner too many": (cluster) => cluster.ctl(add(m4, "--learner")),
  "promote a learner that has not started": (cluster) =>
    cluster.ctl(["member", "promote", cluster.id(m3)]),
  "members with a learner": async (cluster) => {
    await cluster.start([m3], [m0, m1, m2, m3], "existing");
    return cluster.ctl(["member", "list", "-w", "table"]);
  },
  "a learner rejects writes": (cluster) => cluster.ctl(["put", "b", "2"], m3),
  "a learner rejects linearizable reads": (cluster) => cluster.ctl(["get", "a"], m3),
  "a learner serves serializable reads": (cluster) =>
    cluster.ctl(["get", "a", "--consistency=s"], m3),
  "move leadership to a learner": (cluster) => cluster.ctl(["move-leader", cluster.id(m3)]),
  "promote through a follower": async (cluster) =>
    cluster.ctl(["member", "promote", cluster.id(m3)], await cluster.follower()),
  "promote a voter": (cluster) => cluster.ctl(["member", "promote", cluster.id(m3)]),
  "promote an unknown member": (cluster) => cluster.ctl(["member", "promote", "77"]),
  "a promoted learner accepts writes": (cluster) => cluster.ctl(["put", "b", "2"], m3),
  "move leadership with only a follower as endpoint": async (cluster) =>
    cluster.ctl(moveTo(cluster, m3), await cluster.follower()),
  "move leadership to an unknown member": (cluster) => cluster.ctl(["move-leader", "77"]),
  "move leadership": (cluster) => cluster.ctl(moveTo(cluster, m3)),
  "the target member is the leader": (cluster) =>
    cluster.ctl(["endpoint", "status", "-w", "json"], m3, leaderOnly),
  "move leadership to the current leader": (cluster) => cluster.ctl(moveTo(cluster, m3), m3),
  update: (cluster) => cluster.ctl(update(cluster, m3, `${m3.peer},${m4.peer}`)),
  "update to an address in use": (cluster) => cluster.ctl(update(cluster, m3, m1.peer)),
  "update an unknown member": (cluster) =>
    cluster.ctl(["member", "update", "77", `--peer-urls=${m4.peer}`]),
  "members after an update": (cluster) => cluster.ctl(["member", "list", "-w", "fields"]),
  // Send this to another member, because a removed leader may exit before it responds.
  "remove the leader": async (cluster) => {
    await sleep(healthyMs);
    return cluster.ctl(["member", "remove", cluster.id(m3)], m0);
  },
  "a removed member exits": async (cluster) => `status ${await cluster.waitForExit(m3)}`,
  "remove again": async (cluster) => {
    await cluster.waitForLeader(m0);
    return cluster.ctl(["member", "remove", cluster.id(m3)]);
  },
  "write after the removal": (cluster) => cluster.ctl(["put", "c", "3"]),
  "add while one is down": async (cluster) => {
    await sleep(healthyMs);
    await cluster.kill(m2);
    await cluster.waitForLeader(m0);
    return cluster.ctl(add(m4));
  },
  "remove one of the two running members": (cluster) =>
    cluster.ctl(["member", "remove", cluster.id(m1)]),
  "remove the one that is down": (cluster) => cluster.ctl(["member", "remove", cluster.id(m2)]),
  "add with two left": (cluster) => cluster.ctl(add(m4)),
  "add while one has not started": (cluster) => cluster.ctl(add({ name: "x", peer: m3.peer })),
  "members with one that has not started": (cluster) => cluster.ctl(["member", "list"]),
  "remove the member that has not started": (cluster) =>
    cluster.ctl(["member", "remove", cluster.id(m4)]),
  // Exit status 0 and 1 are both valid. Like Portal, etcd may learn of its removal during startup.
  "a removed member exits when it is restarted": async (cluster) => {
    await cluster.start([m2], [m0, m1, m2], "new", false);
    return `${(await cluster.waitForExit(m2)) <= 1}`;
  },
  "hashes agree": (cluster) =>
    cluster.ctl(["endpoint", "hashkv", "--cluster", "-w", "json"], m0, hashOnly),
  "configuration change entries in the log": async (cluster) => {
    await cluster.stop(false);
    return cluster.logOf(m0);
  },
  "members after --force-new-cluster": async (cluster) => {
    await cluster.start([m0], [m0, m1, m2], "new", true, ["--force-new-cluster"]);
    return cluster.ctl(["member", "list"]);
  },
  "the forced cluster keeps its data": (cluster) => cluster.ctl(["get", "", "--prefix"]),
  "the forced cluster accepts writes": (cluster) => cluster.ctl(["put", "d", "4"]),
  "add a member to the forced cluster": (cluster) => cluster.ctl(add(m4)),
};

/** These steps run the member commands in each output format. */
const formats = {
  "list (fields)": async (cluster) => {
    await cluster.start([m0, m1, m2], [m0, m1, m2], "new");
    return cluster.ctl(["member", "list", "-w", "fields"]);
  },
  ...stepsInFormat("simple"),
  ...stepsInFormat("json"),
  "add without an address": (cluster) => cluster.ctl(["member", "add", "x"]),
  "add without a name": (cluster) => cluster.ctl(["member", "add"]),
  "remove without an id": (cluster) => cluster.ctl(["member", "remove"]),
  "move leadership without an id": (cluster) => cluster.ctl(["move-leader"]),
};

describe("Portal answers etcdctl as etcd does", () => {
  compareSteps(changes, { kind: "etcd" }, { kind: "portal" });
});

describe("Portal's CLI prints what etcdctl prints", () => {
  const options = { kind: "portal", flags: ["--strict-reconfig-check=false"] };
  compareSteps(formats, options, { ...options, tool: [portalScript] });
});

/**
 * Records all steps on a reference cluster, and then runs each step as a test on another cluster.
 * The two cannot run at the same time, because equal member ids require equal addresses.
 */
function compareSteps(steps, referenceOptions, options) {
  const expected = new Map();
  let cluster;
  beforeAll(async () => {
    const reference = new ComparedCluster(referenceOptions);
    try {
      for (const [name, step] of Object.entries(steps)) expected.set(name, await step(reference));
    } finally {
      await reference.stop();
    }
    cluster = new ComparedCluster(options);
    return () => cluster.stop();
  });

  test.each(Object.keys(steps))("%s", async (name) => {
    assert.equal(await steps[name](cluster), expected.get(name));
  });
}

function stepsInFormat(format) {
  const ctl = (cluster, words) => cluster.ctl([...words, "-w", format]);
  const steps = {
    list: (cluster) => ctl(cluster, ["member", "list"]),
    add: async (cluster) => {
      // A member id is derived from the current second, and a removed id cannot be reused.
      await sleep(1100);
      return ctl(cluster, add(m3));
    },
    update: (cluster) => ctl(cluster, update(cluster, m3, `${m3.peer},${m4.peer}`)),
    "promote a voter": (cluster) => ctl(cluster, ["member", "promote", cluster.id(m3)]),
    remove: (cluster) => ctl(cluster, ["member", "remove", cluster.id(m3)]),
    "add a learner": (cluster) => ctl(cluster, add(m4, "--learner")),
    "remove a learner": (cluster) => ctl(cluster, ["member", "remove", cluster.id(m4)]),
    "remove again": (cluster) => ctl(cluster, ["member", "remove", cluster.id(m4)]),
    "move leadership": async (cluster) => {
      const output = await ctl(cluster, moveTo(cluster, await cluster.follower()));
      await cluster.waitForLeader(m0);
      return output;
    },
  };
  return Object.fromEntries(
    Object.entries(steps).map(([name, step]) => [`${name} (${format})`, step]),
  );
}
