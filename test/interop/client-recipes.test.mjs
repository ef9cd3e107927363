// Tests the locks, elections, users and tokens of Portal's client against a real etcd and against
// Portal. The locks must interoperate with etcdctl, which uses etcd's own client.

import { strict as assert } from "node:assert";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, describe, test } from "vitest";
import { Client, hasReason, op, prefix } from "../../dist/src/client/index.js";
import { until } from "../support/until.mjs";
import { binary } from "./binaries.mjs";
import { cheapPasswords, serverKinds, startProgram, startServer } from "./fixtures.mjs";

describe.each(serverKinds)("%s", (kind) => {
  let server;
  const opened = [];
  const open = (options = {}) => {
    const client = new Client({ endpoints: [server.endpoint], ...options });
    opened.push(client);
    return client;
  };
  beforeAll(async () => {
    server = await startServer(kind, { args: [cheapPasswords] });
  });
  afterAll(async () => {
    await Promise.all(opened.map((client) => client.close()));
    await server?.stop();
  });
  describe("locks", () => locks(open, () => server.endpoint));
  describe("elections", () => elections(open));
  describe("users", () => users(open));
});

function locks(open, endpoint) {
  let a;
  let b;
  beforeAll(() => {
    [a, b] = [open(), open()];
  });

  test("grants a lock to one holder at a time, in request order", async () => {
    const order = [];
    let inside = 0;
    const work = async (client, i) => {
      const lock = await client.lock("l", { ttlSeconds: 10 });
      order.push([lock.revision, i]);
      assert.equal(++inside, 1);
      await sleep(5);
      inside -= 1;
      await lock.unlock();
      await lock.unlock(); // Unlocking is idempotent.
      assert.equal(lock.held, false);
    };
    await Promise.all(Array.from({ length: 20 }, (_, i) => work(i % 2 ? a : b, i)));
    const revisions = order.map(([revision]) => revision);
    assert.deepEqual(
      revisions,
      revisions.toSorted((x, y) => x - y),
    );
    assert.equal((await a.getAll(prefix("l/"))).count, 0);
  });

  test("unlocking revokes the lock's own lease but keeps a lease that the caller passed", async () => {
    const before = (await a.leases.list()).ids.length;
    const lease = await a.lease(10);
    const first = await a.lock("own", { lease });
    const second = await a.lock("other", { lease });
    assert.equal(await a.tryLock("own", { lease }), undefined);
    await first.unlock();
    assert.ok(await b.tryLock("own").then((lock) => lock?.unlock().then(() => true)));
    assert.equal(await b.tryLock("other"), undefined);
    await second.unlock();
    await lease.revoke();
    assert.equal((await a.leases.list()).ids.length, before);
  });

  test("a lock guards a transaction by its revision", async () => {
    const lock = await a.lock("guard");
    const write = () => b.txn().when(lock.isOurs).do(op.put("guarded", "1")).commit();
    assert.equal((await write()).succeeded, true);
    await lock.unlock();
    assert.equal((await write()).succeeded, false);
  });

  test("an aborted waiter leaves the lock's queue", async () => {
    const lock = await a.lock("left");
    const abort = new AbortController();
    const waiting = b.lock("left", { signal: abort.signal });
    await untilQueued(a, "left", 2);
    abort.abort();
    await assert.rejects(waiting, (error) => hasReason(error, "canceled"));
    assert.equal((await a.getAll(prefix("left/"))).count, 1);
    await lock.unlock();
  });

  test("a lock passes to the next waiter when its lease is lost", async () => {
    const lock = await a.lock("lost", { ttlSeconds: 10 });
    const next = b.lock("lost", { ttlSeconds: 10 });
    await untilQueued(a, "lost", 2);
    await b.leases.revoke(lock.lease.id);
    const second = await next;
    assert.ok(second.revision > lock.revision);
    await lock.lease.lost;
    assert.deepEqual([lock.held, lock.signal.aborted], [false, true]);
    await second.unlock();
  });

  test("etcd's client and Portal's share one lock queue", async () => {
    const lock = await a.lock("shared", { ttlSeconds: 10 });
    const theirs = startProgram(binary("etcdctl"), ["lock", "shared", `--endpoints=${endpoint()}`]);
    await untilQueued(a, "shared", 2);
    const third = b.lock("shared", { ttlSeconds: 10 });
    await untilQueued(a, "shared", 3);
    assert.equal(theirs.stdout, "");
    await lock.unlock();
    await until("etcdctl has the lock", () => theirs.stdout !== "");
    assert.match(theirs.stdout, /^shared\/[0-9a-f]+\n/);
    theirs.child.kill("SIGINT");
    await (await third).unlock();
  });
}

function untilQueued(client, name, wanted) {
  const count = async () => (await client.getAll(prefix(`${name}/`))).count;
  return until(`${wanted} clients are queued for ${name}`, async () => (await count()) === wanted);
}

function elections(open) {
  let a;
  let b;
  let c;
  beforeAll(() => {
    [a, b, c] = [open(), open(), open()];
  });

  test("an observer sees a leader's proclamations and its successor", async () => {
    const seen = [];
    const watching = (async () => {
      for await (const leader of c.election("e").observe()) {
        seen.push(leader.text);
        if (leader.text === "b2") break;
      }
    })();
    assert.equal(await c.election("e").leader(), undefined);
    const first = await a.election("e").campaign("a1", { ttlSeconds: 10 });
    const waiting = b.election("e").campaign("b1", { ttlSeconds: 10 });
    await first.proclaim("a2");
    assert.equal((await c.election("e").leader())?.text, "a2");
    await untilQueued(a, "e", 2);
    await until("a2 is seen", () => seen.includes("a2"));
    await first.resign();
    const second = await waiting;
    assert.ok(second.revision > first.revision);
    await assert.rejects(first.proclaim("a3"), (error) => /not leader/.test(error.message));
    await until("b1 is seen", () => seen.includes("b1"));
    await second.proclaim("b2");
    await watching;
    assert.equal(seen.at(-1), "b2");
    assert.ok(seen.includes("b1") && seen.includes("a2"), seen.join());
    await second.resign();
  });

  test("the next candidate is elected when the leader's lease is lost", async () => {
    const first = await a.election("f").campaign("a", { ttlSeconds: 10 });
    const waiting = b.election("f").campaign("b", { ttlSeconds: 10 });
    await untilQueued(a, "f", 2);
    await b.leases.revoke(first.lease.id);
    const second = await waiting;
    assert.equal((await c.election("f").leader())?.text, "b");
    await first.lease.lost;
    assert.equal(first.held, false);
    await second.resign();
  });
}

function users(open) {
  let admin;
  beforeAll(() => {
    admin = open({ auth: { name: "root", password: "rp" } });
  });

  test("manages users and roles, and accepts credentials before authentication is enabled", async () => {
    const { auth } = open();
    await auth.userAdd("root", { password: "rp" });
    await auth.roleAdd("root");
    await auth.userGrantRole("root", "root");
    await auth.userAdd("ann", { password: "ap" });
    await auth.userAdd("cert", { noPassword: true });
    await auth.roleAdd("app");
    await auth.roleGrantPermission("app", "readwrite", prefix("app/"));
    await auth.roleGrantPermission("app", "read", "config");
    await auth.userGrantRole("ann", "app");
    assert.deepEqual((await auth.userGet("ann")).roles, ["app"]);
    assert.deepEqual((await auth.userList()).users, ["ann", "cert", "root"]);
    const { permissions } = await auth.roleGet("app");
    assert.deepEqual(
      permissions.map(({ type, key, rangeEnd }) => [type, `${key}`, `${rangeEnd}`]),
      [
        ["readwrite", "app/", "app0"],
        ["read", "config", ""],
      ],
    );
    assert.equal((await auth.status()).enabled, false);
    await admin.put("app/before", "1"); // The client sends no token yet.
    await auth.enable();
    await admin.put("app/after", "1"); // The client now authenticates.
    assert.equal((await admin.auth.status()).enabled, true);
  });

  describe("with authentication enabled", () => {
    let ann;
    beforeAll(() => {
      ann = open({ auth: { name: "ann", password: "ap" } });
    });
    afterAll(() => admin.auth.disable());

    test("a user can do only what its roles permit", async () => {
      await ann.put("app/x", "1");
      await assert.rejects(ann.put("config", "1"), (error) => hasReason(error, "permissionDenied"));
      await assert.rejects(ann.auth.roleAdd("mine"), (error) =>
        hasReason(error, "permissionDenied"),
      );
      await assert.rejects(open().get("app/x"), (error) => hasReason(error, "userEmpty"));
      const wrong = open({ auth: { name: "ann", password: "no" } });
      await assert.rejects(wrong.get("app/x"), (error) => hasReason(error, "authFailed"));
    });

    test("a per-call token makes the call as another user", async () => {
      const token = await admin.auth.authenticate("ann", "ap");
      assert.equal((await admin.get("app/x", { token }))?.text, "1");
      await assert.rejects(admin.get("y", { token }), (error) =>
        hasReason(error, "permissionDenied"),
      );
      const byToken = open({ auth: { token } });
      assert.equal((await byToken.get("app/x"))?.text, "1");
      await assert.rejects(byToken.get("app/x", { token: "nonsense" }), (error) =>
        hasReason(error, "invalidAuthToken"),
      );
    });

    test("a change of roles does not break calls, a watch, a lock or a lease", async () => {
      const seen = [];
      const watcher = ann.watch(prefix("app/w"));
      (async () => {
        for await (const { kv } of watcher) seen.push(kv.text);
      })().catch((error) => seen.push(String(error)));
      await watcher.ready;
      const lock = await ann.lock("app/lock", { ttlSeconds: 10 });
      for (let i = 0; i < 3; i++) {
        await admin.auth.roleGrantPermission("app", "read", `more/${i}`);
        await ann.put("app/w", String(i));
      }
      await until("the watch has three events", () => seen.length >= 3);
      assert.deepEqual(seen, ["0", "1", "2"]);
      assert.equal(lock.held, true);
      await lock.unlock();
      watcher.cancel();
    });

    test("a client with the old password fails to authenticate after a password change", async () => {
      await admin.auth.userChangePassword("ann", "new");
      await assert.rejects(ann.get("app/x"), (error) => hasReason(error, "authFailed"));
      const again = open({ auth: { name: "ann", password: "new" } });
      assert.equal((await again.get("app/x"))?.text, "1");
    });
  });

  test("clients with and without credentials work after authentication is disabled", async () => {
    assert.equal((await open().get("app/x"))?.text, "1");
    assert.equal((await admin.get("app/x"))?.text, "1");
  });
}
