// The body of the fake-timer tests. It never advances the fake clock.
const assert = require("node:assert/strict");
const { mkdtempSync } = require("node:fs");
const { join } = require("node:path");

/** Starts a member, calls `onStarted`, and then uses everything that depends on a timer. */
module.exports = async function useMember({ Portal, prefix }, onStarted = () => {}) {
  const portal = await Portal.start({ dataDir: join(mkdtempSync("fixture-"), "data") });
  const { client } = portal;
  await client.put("a", "0");
  onStarted();
  await client.put("a", "1");
  assert.equal((await client.get("a")).text, "1");
  await client.put("large", "x".repeat(1_000_000));
  await client.auth.userAdd("ann", { password: "word" });

  const lock = await client.lock("lock");
  await assert.rejects(client.lock("lock", { timeoutMs: 50 }));
  await lock.unlock();

  // The lease expires in real time.
  const watcher = client.watch(prefix("leased/"));
  await watcher.ready;
  const lease = await client.leases.grant(2, { keepAlive: false });
  await client.put("leased/a", "1", { lease });
  for await (const { type } of watcher) if (type === "delete") break;
  await portal.close();
};
