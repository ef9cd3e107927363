// Uses real directories for Caddy's storages. test/interop/front-door/ runs Caddy itself.

import { mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { silentLogger as log } from "../../../base/log/logger.ts";
import { LiveView } from "../../../client/watch/live-view.ts";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import { makeSelfSigned } from "../../../store/config/tls/self-signed.ts";
import { keys, prefixes } from "../../shared/model/keys.ts";
import { MemoryStore } from "../../shared/store/testing/memory-store.ts";
import { CaddyStorage } from "./caddy-storage.ts";
import { SharedCertificates } from "./shared-certificates.ts";

const name = "shop.example";
const dayMs = 86_400_000;

class World {
  readonly clock = new ManualClock();
  readonly store = new MemoryStore(this.clock);

  /** Returns a certificate that is valid for 365 days. */
  async certificate(ageDays: number, host = name) {
    const startMs = Math.floor(this.clock.wallNow() / 1_000) * 1_000 - ageDays * dayMs;
    const { certificate: crt, key } = await makeSelfSigned([host], 1, new Date(startMs));
    return { crt, key, json: "{}", startMs, endMs: startMs + 365 * dayMs };
  }

  door() {
    const { clock } = this;
    const folder = mkdtempSync(join(tmpdir(), "portal-certificates-"));
    const store = this.store.client();
    const view = new LiveView({ prefixes: [prefixes.certificates] }, { store, clock, log });
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const storage = new CaddyStorage(join(folder, "caddy"));
    const shared = new SharedCertificates({ store, clock, log, view, storage });
    const pathOf = (type: string) =>
      join(folder, "caddy/certificates", storage.authority, name, `${name}.${type}`);
    const sync = async (isIssuer = false) => {
      await clock.pass(30_000);
      await shared.sync([name], isIssuer);
      await clock.pass(10);
    };
    /** The time for which Caddy must still wait before an order. */
    const lockedMs = () => {
      try {
        const text = readFileSync(join(folder, `caddy/locks/issue_cert_${name}.lock`), "utf8");
        return Date.parse(JSON.parse(text).updated) + 10_000 - clock.wallNow();
      } catch {
        return 0;
      }
    };
    return { storage, shared, pathOf, sync, lockedMs };
  }
}

test.each([
  [undefined, "acme-v02.api.letsencrypt.org-directory"],
  ["https://Pebble:8443/dir", "pebble-8443-dir"],
  ["https://[::1]:9000/acme/a_b/directory/?x=1", "--1-9000-acme-a_b-directory"],
])("Caddy's name for the ACME server %s is %s", (url, authority) => {
  expect(new CaddyStorage("/", url).authority).toBe(authority);
});

test("a follower waits for the issuer's certificate, and gets it without a reload", async () => {
  const world = new World();
  const [issuer, follower] = [world.door(), world.door()];
  await issuer.sync(true);
  expect(issuer.lockedMs()).toBeLessThanOrEqual(3_000);
  await follower.sync();
  expect(follower.lockedMs()).toBeGreaterThan(100_000);
  const certificate = await world.certificate(0);
  await issuer.storage.write(name, certificate);
  await issuer.sync(true);
  await follower.sync();
  expect(await follower.storage.read(name)).toEqual(certificate);
  expect([follower.lockedMs(), follower.shared.needsReload]).toEqual([0, false]);
});

test("a follower orders for itself after two minutes, and then needs a reload for another's certificate", async () => {
  const world = new World();
  const [issuer, follower] = [world.door(), world.door()];
  for (let i = 0; i < 5; i++) await follower.sync();
  expect(follower.lockedMs()).toBeLessThanOrEqual(0);
  await issuer.storage.write(name, await world.certificate(0));
  await issuer.sync(true);
  await follower.sync();
  expect(follower.shared.needsReload).toBe(true);
});

test("a follower leaves a renewal to the issuer until it is overdue, or until it is the issuer", async () => {
  const world = new World();
  const door = world.door();
  await door.storage.write(name, await world.certificate(240));
  await door.sync();
  expect(Math.round(door.lockedMs() / dayMs)).toBe(34);
  await door.sync(true);
  expect(door.lockedMs()).toBe(0);
});

test("the newest certificate wins, wherever it is, and replaces damaged files", async () => {
  const world = new World();
  const doors = [world.door(), world.door(), world.door(), world.door()];
  const certificates = await Promise.all([250, 1, 400, 0].map((age) => world.certificate(age)));
  for (const [at, it] of certificates.entries()) await doors[at]?.storage.write(name, it);
  writeFileSync(doors[3]?.pathOf("key") as string, certificates[0]?.key as string);
  for (const door of [...doors, ...doors]) await door.sync(door === doors[0]);
  for (const door of doors) expect(await door.storage.read(name)).toEqual(certificates[1]);
  const { revision } = world.store;
  for (const door of doors) await door.sync();
  expect(world.store.revision).toBe(revision);
});

test("an upload deletes an expired certificate, and no other", async () => {
  const world = new World();
  const put = async (host: string, age: number) => {
    const value = JSON.stringify(await world.certificate(age, host));
    world.store.commit([], [{ put: keys.certificate("ca", host), value }]);
  };
  await Promise.all([put("a.example", 1), put("b.example", 400)]);
  const door = world.door();
  await door.storage.write(name, await world.certificate(0));
  await door.sync(true);
  const left = world.store
    .read([prefixes.certificates])
    .entries.map(({ key }) => key.split("/").at(-1));
  expect(left.sort()).toEqual(["a.example", name]);
});

test.skipIf(process.platform === "win32")(
  "links in the storage are neither read nor written through",
  async () => {
    const world = new World();
    const [door, other] = [world.door(), world.door()];
    const certificate = await world.certificate(5);
    await Promise.all([door, other].map((it) => it.storage.write(name, certificate)));
    rmSync(door.pathOf("key"));
    symlinkSync(other.pathOf("key"), door.pathOf("key"));
    expect(await door.storage.read(name)).toBeUndefined();
    await door.storage.write(name, await world.certificate(0));
    expect(await other.storage.read(name)).toEqual(certificate);
  },
);
