// Tests the front doors of several machines, which share their certificates. Each machine has a
// loopback address of its own, and the store is a model. The tests build on each other.
import assert from "node:assert/strict";
import { once } from "node:events";
import http from "node:http";
import { connect } from "node:tls";
import { afterAll, beforeAll, test } from "vitest";
import { systemClock as clock } from "../../../src/io/time/clock.ts";
import { CaddyStorage } from "../../../src/scheduler/agent/front-door/caddy-storage.ts";
import { keys, prefixes } from "../../../src/scheduler/shared/model/keys.ts";
import { MemoryStore } from "../../../src/scheduler/shared/store/testing/memory-store.ts";
import { makeSelfSigned } from "../../../src/store/config/tls/self-signed.ts";
import { until } from "../../support/until.mjs";
import { startTestbed } from "./testbed.mjs";

const dayMs = 86_400_000;

const store = new MemoryStore(clock);
/** The machines that have joined the cluster. */
const machines = [];
let testbed;
let pebble;

beforeAll(async () => {
  testbed = await startTestbed(http.createServer((_, response) => response.end()));
  pebble = testbed.pebble;
});
afterAll(() => testbed?.stop());

const open = (address) => testbed.open(address, { address });
const serve = (domain) => Promise.all(machines.map((it) => it.set(domain, domain)));
const reloads = () => machines.map((it) => it.reloads);

test("three machines get one certificate, although the challenge reaches the last", async () => {
  await pebble.resolveTo("127.0.0.4");
  for (const number of [2, 3, 4]) await join(open(`127.0.0.${number}`), "http://plain.example");
  await serve("shop.example");
  await agreeOn("shop.example", machines, pebble.root);
  assert.deepEqual([pebble.orders(), reloads()], [1, [2, 2, 2]]);
});

test("every machine redirects an unknown challenge to HTTPS", async () => {
  const request = {
    path: "/.well-known/acme-challenge/unknown",
    headers: { Host: "shop.example" },
  };
  for (const { options } of machines) {
    const sent = http.get({ ...options.http, ...request, agent: false });
    assert.equal((await once(sent, "response"))[0].resume().statusCode, 308);
  }
});

test("a new machine gets the certificate without an order", async () => {
  await join(open("127.0.0.5"), "shop.example");
  await agreeOn("shop.example", machines, pebble.root);
  assert.equal(pebble.orders(), 1);
});

test("after the issuer's loss, one machine renews for all, without a reload", async () => {
  const lost = machines.shift();
  await lost.close();
  const aged = await storeAged(store, "old.example", pebble.acme);
  await serve("old.example");
  await agreeOn("old.example", machines, aged);
  const before = reloads();
  assert.equal(pebble.orders(), 1);
  store.revoke(lost.cluster.lease);
  await agreeOn("old.example", machines.slice(0, 1), pebble.root);
  // The agent would notice the renewal only after half a minute.
  await machines[0].restartAgent();
  await agreeOn("old.example", machines, pebble.root);
  assert.deepEqual([pebble.orders(), reloads()], [2, before]);
});

test("a Caddy whose own order has failed gets the others' certificate", async () => {
  const machine = open("127.0.0.6");
  await pebble.resolveTo("127.0.0.7");
  await machine.set("shop.example", "shop.example");
  await machine.reports("shop.example", /no certificate yet \(/);
  await join(machine, "shop.example");
  await agreeOn("shop.example", machines, pebble.root);
});

async function join(machine, domain) {
  machine.cluster = { store, lease: store.grant(3_600_000).id };
  await machine.restartAgent();
  await machine.set(domain, domain);
  machines.push(machine);
  await until(
    "every door is registered",
    () => store.read([prefixes.doors]).entries.length === machines.length,
  );
  await machine.reports(domain);
}

/** Waits until all machines serve the same certificate, which `ca` has signed. */
async function agreeOn(servername, machines, ca) {
  const serialOf = async ({ options }) => {
    const socket = connect({ ...options.https, servername, ca });
    const serial = once(socket, "secureConnect").then(
      () => socket.getPeerCertificate().serialNumber,
    );
    return serial.catch(String).finally(() => socket.destroy());
  };
  let serials;
  const isAgreed = async () => {
    serials = await Promise.all(machines.map(serialOf));
    return new Set(serials).size === 1 && /^\w+$/.test(serials[0]);
  };
  await until(() => `all machines serve one certificate, not ${serials.join()}`, isAgreed);
}

/** Stores a certificate that is due for renewal but not overdue, and returns its text. */
async function storeAged(store, name, { acmeDirectory }) {
  const startMs = Math.floor(Date.now() / 1000) * 1000 - 250 * dayMs;
  const { certificate: crt, key } = await makeSelfSigned([name], 1, new Date(startMs));
  const json = JSON.stringify({ sans: [name] });
  const value = JSON.stringify({ crt, key, json, startMs, endMs: startMs + 365 * dayMs });
  const { authority } = new CaddyStorage("", acmeDirectory);
  store.commit([], [{ put: keys.certificate(authority, name), value }]);
  return crt;
}
