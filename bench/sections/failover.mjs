// Stops the leader of three members under write load. It measures the longest interval in which
// neither follower acknowledges a write, and the slowest call of a caller that awaits each write
// through a follower.
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "../../test/support/etcd-client.mjs";

export const title = "Failover";

const put = { key: Buffer.from("probe"), value: Buffer.alloc(256, "p") };
const outageLimitMs = 30_000;

export async function run({ start, scaled, record }) {
  const store = await start({ size: 3 });
  const stops = {
    "`kill -9`": [scaled(2), (leader) => leader.process.kill()],
    "a graceful stop": [scaled(1), (leader) => leader.process.terminate()],
  };
  for (const [how, [samples, stop]] of Object.entries(stops)) {
    for (let sample = 0; sample < samples; sample += 1) {
      const { leader, followers } = await store.roles();
      const { outageMs, slowestMs, failed } = await measure(followers, () => stop(leader));
      const after = `after ${how} of the leader`;
      record(`Write outage ${after}, ms`, { value: outageMs, worst: outageMs });
      record(`Slowest awaited write ${after}, ms`, { value: slowestMs, worst: slowestMs });
      record(`Failed awaited writes ${after}`, { value: failed, worst: failed });
      await store.startMember(leader);
    }
  }
}

/** Measures the outage while one caller for each follower awaits one put after another. */
async function measure(followers, stopLeader) {
  const clients = followers.map(({ endpoint }) => connect(endpoint));
  let [slowestMs, failed, isOver] = [0, 0, false];
  const callers = clients.map(async (client) => {
    while (!isOver) {
      const sentMs = performance.now();
      await client.call("put", put).catch(() => failed++);
      slowestMs = Math.max(slowestMs, performance.now() - sentMs);
    }
    client.close();
  });
  const outageMs = await measureOutageMs(followers, () => {
    [slowestMs, failed] = [0, 0];
    return stopLeader();
  }).finally(() => {
    isOver = true;
    return Promise.all(callers);
  });
  return { outageMs, slowestMs, failed };
}

/** Sends a put to each follower every 5 ms, without waiting for earlier ones or retrying. */
async function measureOutageMs(followers, stopLeader) {
  const clients = followers.map(({ endpoint }) => connect(endpoint));
  let [acknowledgedMs, newestSentMs, longestMs] = [performance.now(), 0, 0];
  const send = async (client) => {
    const sentMs = performance.now();
    await client.call("put", put);
    newestSentMs = Math.max(newestSentMs, sentMs);
    longestMs = Math.max(longestMs, performance.now() - acknowledgedMs);
    acknowledgedMs = performance.now();
  };
  const timer = setInterval(() => {
    for (const client of clients) send(client).catch(() => {});
  }, 5);
  try {
    // The pause also lets a restarted member catch up, so that it can win votes.
    await sleep(500);
    longestMs = 0;
    await stopLeader();
    const stoppedMs = performance.now();
    while (newestSentMs < stoppedMs) {
      if (performance.now() - stoppedMs > outageLimitMs) throw new Error("writes did not resume");
      await sleep(10);
    }
    return longestMs;
  } finally {
    clearInterval(timer);
    for (const client of clients) client.close();
  }
}
