// Runs examples/service.mjs in real processes and kills one with SIGKILL under load.

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { setTimeout } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { afterAll, afterEach, beforeAll, expect, test, vi } from "vitest";
import { z } from "zod";
import { patience } from "../../src/base/testing/patience.ts";
import { systemClock } from "../../src/io/time/clock.ts";
import { delay } from "../../src/io/time/delay.ts";
import { createClient } from "../../src/micro/client/create-client.ts";
import { defineService } from "../../src/micro/contract/contract.ts";
import { PortalRegistry } from "../../src/micro/registry/portal-registry.ts";
import { Portal } from "../../src/portal.ts";
import { ignoreStalls } from "../support/ignore-stalls.ts";

ignoreStalls();

const example = fileURLToPath(new URL("../../examples/service.mjs", import.meta.url));
const loops = 8;
const greeter = defineService("greeter", {
  hello: { request: z.object({ name: z.string() }), response: z.object({ text: z.string() }) },
});

let portal: Portal;
beforeAll(async () => {
  portal = await Portal.start({ memory: true });
});
afterAll(() => portal.close());

const children: ChildProcess[] = [];
afterEach(async () => {
  for (const child of children.splice(0)) {
    if (child.exitCode !== null || child.signalCode !== null) continue;
    child.kill("SIGKILL");
    await once(child, "exit");
  }
});

async function startInstance(): Promise<ChildProcess> {
  const child = spawn(process.execPath, [example, portal.endpoints[0] as string], {
    stdio: ["ignore", "pipe", "inherit"],
  });
  children.push(child);
  await once(child.stdout as NonNullable<typeof child.stdout>, "data");
  return child;
}

test("stops calling a killed instance within a second", async () => {
  const [first] = await Promise.all([startInstance(), startInstance(), startInstance()]);
  const registry = new PortalRegistry(portal.client);
  const client = createClient(greeter, { registry });
  let isOver = false;
  const count = { calls: 0, onceFailed: 0, repeatedFailed: 0 };
  const call = async (idempotent: boolean) => {
    while (!isOver) {
      await client.hello({ name: "Ann" }, { idempotent }).catch(() => {
        if (idempotent) count.repeatedFailed++;
        else count.onceFailed++;
      });
      count.calls++;
      await setTimeout(25);
    }
  };
  const running = Array.from({ length: loops }, (_, i) => call(i % 2 === 0));
  await vi.waitFor(() => expect(count.calls).toBeGreaterThan(50), patience);
  first.kill("SIGKILL");
  await once(first, "exit");
  await delay(systemClock, 1_000);
  const { calls, onceFailed } = count;
  await vi.waitFor(() => expect(count.calls).toBeGreaterThan(calls + 100), patience);
  isOver = true;
  await Promise.all(running);
  // The instance is still registered, so the failover did not depend on lease expiry.
  expect((await registry.getService("greeter"))[0]?.nodes.length).toBe(3);
  // In-flight calls may have been executed, so only the idempotent ones are retried.
  expect(onceFailed).toBeLessThanOrEqual(loops / 2);
  expect(count).toMatchObject({ onceFailed, repeatedFailed: 0 });
  await client.close();
  await registry.close();
});
