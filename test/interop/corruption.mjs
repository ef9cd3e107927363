// Runs the periodic corruption checks in a mixed cluster during writes and compactions, once with a
// Portal leader and once with an etcd leader. The checks must cover every member and find no
// mismatch.
import { createChecks } from "../support/checks.mjs";
import { startCluster } from "../support/cluster.mjs";
import { binary } from "./binaries.mjs";

const checks = createChecks("corruption");
const args = [
  "--corrupt-check-time=200ms",
  "--compact-hash-check-time=200ms",
  "--feature-gates=CompactHashCheck=true",
  "--log-level=info",
];
const commandsTotal = 450;
const text = (value) => Buffer.from(value);

const cluster = await startCluster({
  kinds: ["portal", "portal", "etcd"],
  hasProxies: false,
  etcdBinary: binary("etcd"),
  args,
});
try {
  for (const leader of [cluster.members[0], cluster.members[2]]) {
    await checks.check(`corruption checks pass with ${leader.kind} as leader`, () =>
      compareUnder(leader),
    );
  }
} finally {
  await cluster.stop();
}
checks.finish();

async function compareUnder(leader) {
  const now = await cluster.leader();
  if (now !== leader) await now.client.call("moveLeader", { targetID: leader.id });
  for (let i = 0; i < commandsTotal; i += 1) {
    const { client } = cluster.members[i % cluster.members.length];
    const key = text(`key-${i % 13}`);
    if (i % 9 === 8) await client.call("deleteRange", { key });
    else await client.call("put", { key, value: text("v".repeat(i)) });
    if (i % 50 === 49) await compact(i);
  }
  await until(() => /finished peer corruption check.*checked":2/.test(lastLines(leader)));
  await until(() => /successfully checked hash on whole cluster/.test(lastLines(leader)));
  const { alarms } = await leader.client.call("alarm", {});
  if (alarms.length > 0) throw new Error(`alarms: ${alarms.length}\n${lastLines(leader)}`);
}

async function compact(round) {
  const { client } = cluster.members[round % cluster.members.length];
  const { header } = await client.call("range", { key: text("x") });
  await client.call("compact", { revision: Number(header.revision) - 10, physical: true });
}

function lastLines({ output }) {
  return output.split("\n").slice(-200).join("\n");
}

async function until(isTrue) {
  for (let waitedMs = 0; !isTrue(); waitedMs += 100) {
    if (waitedMs > 10_000) throw new Error(`condition not met within 10 s: ${isTrue}`);
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
}
