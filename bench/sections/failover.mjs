// Stops the leader of three members under write load, and measures the longest interval in which
// neither follower acknowledges a write.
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
      const value = await outageMs(followers, () => stop(leader));
      record(`Write outage after ${how} of the leader, ms`, { value, worst: value });
      await store.startMember(leader);
    }
  }
}

/** Sends a put to each follower every 5 ms, without waiting for earlier ones or retrying. */
async function outageMs(followers, stopLeader) {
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
