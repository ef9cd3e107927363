// An idle client does not keep its process alive, but any operation that a program waits for must.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { Portal } from "../../src/portal.ts";

function run(portal: Portal, body: string) {
  const program = `
    import * as kv from "portal-kv";
    import * as micro from "portal-kv/micro";
    const client = new kv.Client({ endpoints: process.argv[1], timeoutMs: Infinity, retry: { attempts: Infinity } });
    const events = () => new micro.Events({ topics: new micro.PortalTopics(client) });
    ${body};
    console.log("done");`;
  const child = spawn(
    process.execPath,
    ["--input-type=module", "-e", program, ...portal.endpoints],
    {
      stdio: ["ignore", "pipe", "inherit"],
    },
  );
  onTestFinished(() => void child.kill("SIGKILL"));
  return child;
}

test("keeps waiting programs alive, even while the server is down", async () => {
  await using portal = await Portal.start({ memory: true });
  await portal.client.lock("taken", { ttlMs: 600_000 });
  const bodies = [
    'await client.watch("a").ready',
    "await client.lease({ ttlMs: 600_000 })",
    'client.lock("taken")',
    'client.election("e").observe().next()',
    'await new kv.LiveView({ prefixes: ["a"] }, { store: new kv.ClientKeySource(client) }).ready',
    'await new kv.KeptKeys(client).put("k", "1")',
    'await new micro.PortalBroker(client).subscribe("t", () => {})',
    'events().consume("t", { group: "g" }).run(() => {})',
  ];
  const children = bodies.map((body) => run(portal, body));
  await Promise.all(
    children.map((child) => Promise.race([once(child.stdout, "data"), once(child, "exit")])),
  );
  await sleep(300);
  await portal.close();
  await sleep(1_000);
  // Only a silent exit with status 0 is wrong. An in-flight write may legitimately fail.
  expect(bodies.filter((_, i) => children[i]?.exitCode === 0)).toEqual([]);
  expect(children[0]?.exitCode).toBeNull();
});

test("keeps a consumer at pendingMax alive until an event is redelivered", async () => {
  await using portal = await Portal.start({ memory: true });
  const child = run(
    portal,
    `await events().publish("t", 1);
    const options = { from: "beginning", pendingMax: 1, ackWaitMs: 200 };
    let count = 0;
    for await (const _ of events().consume("t", options)) if (++count === 2) break;
    await client.close()`,
  );
  expect(await once(child, "exit")).toEqual([0, null]);
});
