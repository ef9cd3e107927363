// Tests when an agent closes the ports of a Caddy that outlives it, as under systemd.
import assert from "node:assert/strict";
import { once } from "node:events";
import http from "node:http";
import { onTestFinished, test } from "vitest";
import { systemDisk } from "../../../src/io/disk/disk.ts";
import { systemClock } from "../../../src/io/time/clock.ts";
import { closeRecordedPorts } from "../../../src/scheduler/agent/front-door/close-ports.ts";
import { retry } from "../../support/until.mjs";
import { get, startTestbed } from "./testbed.mjs";

async function serving() {
  const app = http.createServer(({ url }, response) => url === "/" && response.end("ok"));
  const testbed = await startTestbed(app);
  const machine = testbed.open("one");
  onTestFinished(() => machine.admin.stop().then(testbed.stop));
  await machine.set("shop", "http://shop.example");
  await machine.reports("shop");
  const { port } = machine.options.http;
  const visit = (path = "/") => get(http, { port, path, headers: { Host: "shop.example" } });
  return { app, machine, visit };
}

test("an agent that stops its workers makes Caddy refuse connections", async () => {
  const { machine, visit } = await serving();
  machine.options.program = undefined;
  await machine.close();
  assert.equal((await machine.admin.config()).apps, undefined);
  await retry(() => assert.rejects(visit(), { code: "ECONNREFUSED" }));
});

test("a request in flight survives the closing, and an agent opens the ports again", async () => {
  const { app, machine, visit } = await serving();
  const slow = visit("/slow");
  const [, response] = await once(app, "request");
  await closeRecordedPorts(machine.options.dataFolder, systemDisk, systemClock);
  response.end("late");
  assert.equal((await slow).body, "late");
  await retry(() => assert.equal(machine.reloads, 2));
  assert.equal((await visit()).body, "ok");
});
