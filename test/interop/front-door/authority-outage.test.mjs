// Tests the configuration for Let's Encrypt during an outage of its production server. A closed port
// stands for that server, and Pebble for the staging server.
import { readFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { expect, onTestFinished, test } from "vitest";
import { systemDisk as disk } from "../../../src/io/disk/disk.ts";
import { systemNetwork as network } from "../../../src/io/net/network.ts";
import { systemClock as clock } from "../../../src/io/time/clock.ts";
import { caddyConfig } from "../../../src/scheduler/agent/front-door/caddy-config.ts";
import { CaddyStorage } from "../../../src/scheduler/agent/front-door/caddy-storage.ts";
import { checkCertificates } from "../../../src/scheduler/agent/front-door/check-certificates.ts";
import { asSeenByCaddy } from "../../../src/scheduler/agent/front-door/front-door-options.ts";
import { makeSelfSigned } from "../../../src/store/config/tls/self-signed.ts";
import { freePorts } from "../../support/free-ports.mjs";
import { isLong } from "../../support/length.ts";
import { retry } from "../../support/until.mjs";
import { get, host, startTestbed } from "./testbed.mjs";

const name = "shop.example";
/** Caddy's second attempt comes after a minute. */
const attempts = isLong ? 2 : 1;

test("Caddy schedules another attempt, and the real cause is reported", async () => {
  const { options, pebble, load } = await startCaddy();
  await load(`https://${host}:${(await freePorts(1))[0]}/dir`);
  await expect
    .poll(() => readFileSync(options.certificateLog, "utf8"), { timeout: 120_000 })
    .toMatch(new RegExp(`will retry.*"attempt":${attempts}`));
  expect(readFileSync(options.certificateLog, "utf8")).toMatch(/will retry.*insecure CA URL/);
  expect(pebble.orders()).toBe(attempts - 1);
  const states = await checkCertificates([name], options, { network, disk, clock });
  const { warning, failedAt } = states.get(name);
  expect(warning).toContain("connection refused");
  expect(Math.abs(Date.now() - failedAt)).toBeLessThan(120_000);
}, 180_000);

test("the second issuer does not hinder the renewal of a stored certificate", async () => {
  const { options, pebble, load } = await startCaddy();
  const start = new Date(Date.now() - 300 * 86_400_000);
  const { certificate: crt, key } = await makeSelfSigned([name], 1, start);
  const storage = new CaddyStorage(options.storage, options.acmeDirectory);
  await storage.write(name, { crt, key, json: JSON.stringify({ sans: [name] }) });
  await load(options.acmeDirectory);
  await retry(() => get(https, { ...options.https, ca: pebble.root, headers: { Host: name } }));
  expect(pebble.orders()).toBe(1);
});

/** Starts a Caddy without an agent. `load` takes the URL that stands for the production server. */
async function startCaddy() {
  const { open, pebble, stop } = await startTestbed(http.createServer());
  onTestFinished(stop);
  const machine = open("one");
  await machine.set("plain", "http://plain.example");
  await machine.reports("plain");
  await machine.stopAgent();
  const { options, admin } = machine;
  const load = (ca) => {
    const config = caddyConfig(
      { ...asSeenByCaddy(options), acmeDirectory: undefined },
      [name],
      false,
    );
    const [issuer] = config.apps.tls.automation.policies[0].issuers;
    Object.assign(issuer, { ca, test_ca: options.acmeDirectory });
    return admin.load(config);
  };
  return { options, pebble, load };
}
