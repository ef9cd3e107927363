// Starts Redis on loopback, with Portal's durability: it syncs each write before it replies.
import { mkdtempSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { spawnServer } from "../../test/support/servers.mjs";

/** Takes a section's context, and stops the server when the section's run ends. */
export async function startRedis({ folder, defer }, port) {
  const dir = mkdtempSync(join(folder, "redis-"));
  const flags = {
    port,
    bind: "127.0.0.1",
    dir,
    appendonly: "yes",
    appendfsync: "always",
    save: "",
  };
  const args = Object.entries(flags).flatMap(([name, value]) => [`--${name}`, String(value)]);
  const redis = spawnServer({ name: "redis", command: ["redis-server", ...args] });
  defer(() => redis.kill());
  for (let waitedMs = 0; !redis.output.includes("Ready to accept"); waitedMs += 20) {
    if (waitedMs > 10_000) throw new Error(`redis-server did not start:\n${redis.output}`);
    await sleep(20);
  }
  return { pids: [redis.pid], folder };
}
