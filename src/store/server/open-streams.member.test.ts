// Checks what happens to open streams when users, roles or the state of authentication change.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { Client } from "../../client/client.ts";
import { Permission_Type } from "../../wire/generated/auth.ts";
import { ElectionDefinition } from "../../wire/generated/election.ts";
import { LockDefinition } from "../../wire/generated/lock.ts";
import { MessageType, WatchEvent } from "../../wire/generated/portal.ts";
import { field, frame, RawPeer } from "./native/testing/raw-peer.ts";
import { AuthFixture, addRole, addUser, bytes, type Caller } from "./testing/auth-fixture.ts";

let fixture: AuthFixture;
let folder: string;
afterEach(async () => {
  await fixture.close();
  rmSync(folder, { recursive: true });
});

/** Starts a member at which alice has the roles "a" and "b", for the keys with those prefixes. */
async function start(tokenType: string, isOnDisk = false): Promise<void> {
  folder = mkdtempSync(join(tmpdir(), "portal-streams-"));
  const keyFile = join(folder, "key");
  writeFileSync(keyFile, "0123456789abcdef0123456789abcdef");
  fixture = await AuthFixture.start({
    "auth-token": tokenType === "jwt" ? `jwt,sign-method=HS256,priv-key=${keyFile}` : tokenType,
    ...(isOnDisk && { "data-dir": join(folder, "data") }),
    "listen-native-urls": "tcp://127.0.0.1:0",
  });
  const anyone = fixture.caller();
  await addRole(anyone, "a", [[Permission_Type.READWRITE, "a", "b"]]);
  await addRole(anyone, "b", [[Permission_Type.READWRITE, "b", "c"]]);
  await addUser(anyone, "alice", "a", ["a", "b"]);
}

/** Logs in again, because each change invalidates a JWT. */
const root = () => fixture.user("root", "r");
const asRoot = async (change: (root: Caller) => Promise<unknown>) => change(await root());

/** Watches the keys on one stream. The result describes the next response. */
async function watch(caller: Caller, ...keys: string[]): Promise<() => Promise<string>> {
  const stream = caller.watch.watch(caller.options);
  const responses = stream[Symbol.asyncIterator]();
  const next = () =>
    responses.next().then(
      ({ value }) => value.cancelReason || String(value.events[0]?.kv?.key ?? "created"),
      (error) => `${error.code} ${error.message}`,
    );
  for (const key of keys) {
    await stream.write({ requestUnion: { $case: "createRequest", value: { key: bytes(key) } } });
    expect(await next()).toBe("created");
  }
  return next;
}

const permissionLosses: Record<string, (root: Caller) => Promise<unknown>> = {
  "a revoked role": ({ auth, options }) =>
    auth.userRevokeRole({ name: "alice", role: "a" }, options),
  "a deleted role": ({ auth, options }) => auth.roleDelete({ role: "a" }, options),
  "a revoked permission": ({ auth, options }) =>
    auth.roleRevokePermission({ role: "a", key: bytes("a"), rangeEnd: bytes("b") }, options),
};
const loginLosses: Record<string, (root: Caller) => Promise<unknown>> = {
  "a new password": ({ auth, options }) =>
    auth.userChangePassword({ name: "alice", password: "new" }, options),
  "a deleted user": ({ auth, options }) => auth.userDelete({ name: "alice" }, options),
};
const losses = { ...permissionLosses, ...loginLosses };
const refusal = /permission denied|invalid auth token/;
const changeUnrelated = () => asRoot((admin) => addUser(admin, "bob", "b", ["a"]));

describe.each(["simple", "jwt"])("with %s tokens", (tokenType) => {
  let alice: Caller;
  beforeEach(async () => {
    await start(tokenType);
    await fixture.enable();
    alice = await fixture.user("alice", "a");
  });

  test.each(Object.entries(permissionLosses))("%s cancels only that watch", async (_, lose) => {
    const next = await watch(alice, "a", "b");
    await asRoot(lose);
    const admin = await root();
    for (const key of ["a", "b"]) await admin.put(key);
    expect([await next(), await next()]).toEqual([expect.stringMatching(refusal), "b"]);
  });

  test.each(Object.entries(loginLosses))("%s ends a watch stream", async (_, lose) => {
    const next = await watch(alice, "a");
    await asRoot(lose);
    await (await root()).put("a");
    expect(await next()).toBe("14 etcdserver: invalid auth token");
  });

  test("an unrelated change disturbs no stream", async () => {
    const next = await watch(alice, "a");
    const { ID } = await alice.lease.leaseGrant({ TTL: 600 }, alice.options);
    const keepAlive = alice.lease.leaseKeepAlive(alice.options);
    const renewals = keepAlive[Symbol.asyncIterator]();
    await keepAlive.write({ ID });
    await renewals.next();
    const { waiting, observed, resign } = await contend(alice);
    await changeUnrelated();
    await keepAlive.write({ ID });
    expect((await renewals.next()).value.TTL).toBe(600);
    await resign();
    expect(await waiting).toBe("ok");
    expect((await observed.next()).done).toBe(false);
    await (await root()).put("a");
    expect(await next()).toBe("a");
  });

  test.each(["a revoked role", "a new password"])("%s ends Lock and Observe", async (name) => {
    const { waiting, observed } = await contend(alice);
    await asRoot(losses[name]!);
    expect(await waiting).toMatch(refusal);
    expect((await observed.next()).done).toBe(true);
    expect(await countQueue()).toBe(1);
  });

  test("a waiter that may now only read does not get the lock", async () => {
    const { waiting, resign } = await contend(alice);
    const perm = { permType: Permission_Type.READ, key: bytes("a"), rangeEnd: bytes("b") };
    await asRoot(({ auth, options }) => auth.roleGrantPermission({ name: "a", perm }, options));
    await resign();
    expect(await waiting).toMatch(refusal);
    expect(await countQueue()).toBe(0);
  });

  test("a new password ends a keep-alive that was opened after an unrelated change", async () => {
    const { ID } = await alice.lease.leaseGrant({ TTL: 600 }, alice.options);
    await changeUnrelated();
    const keepAlive = alice.lease.leaseKeepAlive(alice.options);
    const renewals = keepAlive[Symbol.asyncIterator]();
    await keepAlive.write({ ID });
    expect((await renewals.next()).value.TTL).toBe(600);
    await asRoot(loginLosses["a new password"]!);
    await keepAlive.write({ ID });
    await expect(renewals.next()).rejects.toThrow("invalid auth token");
  });
});

test("RangeStream and Snapshot end only when their user loses access", async () => {
  await start("jwt", true);
  await fixture.enable();
  await asRoot(({ auth, options }) => auth.userGrantRole({ user: "alice", role: "root" }, options));
  const admin = await fixture.user("alice", "a");
  // The responses must not fit into the buffers between the member and the client.
  const value = Buffer.alloc(1 << 20);
  for (let i = 0; i < 32; i++) await admin.put(`x${i}`, { value });
  const range = { key: bytes("x"), rangeEnd: bytes("y") };
  const open = async () => {
    const { kv, maintenance, options } = await fixture.user("alice", "a");
    const large = { ...options, maxReceiveMessageBytes: 64 << 20 };
    const streams = [kv.rangeStream(range, large), maintenance.snapshot({}, options)];
    const readers = streams.map((stream) => stream[Symbol.asyncIterator]());
    for (const reader of readers) await reader.next();
    return readers.map((reader) => async () => {
      while (!(await reader.next()).done);
    });
  };
  const undisturbed = await open();
  await changeUnrelated();
  for (const finish of undisturbed) await finish();
  const revoked = await open();
  await asRoot(({ auth, options }) =>
    auth.userRevokeRole({ name: "alice", role: "root" }, options),
  );
  for (const finish of revoked) await expect(finish()).rejects.toThrow("permission denied");
});

/** Makes root the leader of the election "a". Then `caller` observes it and waits for its lock. */
async function contend(caller: Caller) {
  const name = bytes("a");
  const admin = await root();
  const { leader } = await admin.client(ElectionDefinition).campaign({ name }, admin.options);
  const observing = caller.client(ElectionDefinition).observe({ name }, caller.options);
  const observed = observing[Symbol.asyncIterator]();
  await observed.next();
  const waiting = caller.outcome((options) =>
    caller.client(LockDefinition).lock({ name }, options),
  );
  await expect.poll(countQueue).toBe(2);
  const resign = () =>
    asRoot((again) => again.client(ElectionDefinition).resign({ leader }, again.options));
  return { waiting, observed, resign };
}

async function countQueue(): Promise<number> {
  const { kv, options } = await root();
  return (await kv.range({ key: bytes("a/"), rangeEnd: bytes("a0") }, options)).count;
}

test("enabling authentication ends anonymous watches on every protocol", async () => {
  await start("simple");
  const next = await watch(fixture.caller(), "a");
  const body = JSON.stringify({ create_request: { key: btoa("a") } });
  const gateway = await fetch(`${fixture.url}/v3/watch`, { method: "POST", body });
  const native = await RawPeer.connect(fixture.server.nativeUrls[0]!);
  native.send(frame(MessageType.MsgWatchCreateReq, field(1, "a")));
  await native.take(1);
  await using client = new Client({
    endpoints: [fixture.url],
    auth: { name: "alice", password: "a" },
  });
  const watcher = client.watch("a");
  await watcher.ready;
  const admin = await fixture.enable();
  await admin.put("a");
  expect(await next()).toBe("14 etcdserver: user name is empty");
  const [event] = await native.take(1);
  native.destroy();
  expect(WatchEvent.decode(event!.payload)).toMatchObject({ canceled: true, events: [] });
  const lines = await gateway.text();
  expect(lines).toContain("user name is empty");
  expect(lines).not.toContain("events");
  // A client with a password logs in and misses nothing, until that password is changed.
  const events = watcher[Symbol.asyncIterator]();
  expect((await events.next()).done).toBe(false);
  await loginLosses["a new password"]!(admin);
  await expect(events.next()).rejects.toThrow("authentication failed");
});
