// A cron that runs on one of several hosts. The hosts elect a leader, and the leader records each
// tick before it runs it. No tick runs twice, even if a paused leader has not noticed its successor.
//
//   node examples/cron.mjs [endpoint]        default 127.0.0.1:2379
import { setTimeout as sleep } from "node:timers/promises";
import { Client } from "portal-kv";
import { z } from "zod";

const periodMs = 100;
const client = new Client(process.argv[2]);
const lastTicks = client.typed("example/cron/ticks/", z.number());

await Promise.all([host("a"), host("b")]);
await client.close();

/** Leads for two ticks and then resigns. A real host would stay, and campaign again after a loss. */
async function host(name) {
  const leadership = await client.election("example/cron/leader").campaign(name, { ttlMs: 10_000 });
  for (let runs = 0; runs < 2 && leadership.held; ) {
    await sleep(periodMs - (Date.now() % periodMs));
    const tick = Math.floor(Date.now() / periodMs);
    const { changed } = await lastTicks.update("report", (last = 0) =>
      last < tick ? tick : undefined,
    );
    if (!changed) continue;
    console.log(`${name} runs tick ${tick}`);
    runs++;
  }
  await leadership.resign();
}
