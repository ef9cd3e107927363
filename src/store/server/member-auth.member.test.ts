// Tests that a running member's authentication and authorization cannot be bypassed.

import { afterAll, beforeAll, expect, test } from "vitest";
import { Permission_Type } from "../../wire/generated/auth.ts";
import * as rpc from "../../wire/generated/rpc.ts";
import { AuthFixture, addRole, addUser, bytes, type Caller } from "./testing/auth-fixture.ts";

let fixture: AuthFixture;
let root: Caller;
/** A user that may read and write [a, b), read c and write w. */
let alice: Caller;
let token: string;

const denied = "permission denied";
const empty = "user name is empty";
const invalid = "invalid auth token";

beforeAll(async () => {
  fixture = await AuthFixture.start();
  root = await fixture.enable();
  await addRole(root, "r", [
    [Permission_Type.READWRITE, "a", "b"],
    [Permission_Type.READ, "c", ""],
    [Permission_Type.WRITE, "w", ""],
  ]);
  await addUser(root, "alice", "secret-of-alice", ["r"]);
  token = await fixture.caller().logIn("alice", "secret-of-alice");
  alice = fixture.caller({ token });
  for (const key of ["a", "a1", "b", "c", "d", "w"]) await root.put(key);
});

afterAll(() => fixture.close());

test("an anonymous caller may only log in and query the auth status", async () => {
  const anonymous = fixture.caller();
  expect(await anonymous.put("a")).toBe(empty);
  expect(await anonymous.get("a")).toBe(empty);
  expect(await anonymous.get("a", "", { serializable: true })).toBe(empty);
  expect(await anonymous.get("a", "z")).toBe(empty);
  expect(await anonymous.delete("a")).toBe(empty);
  const { kv, lease, maintenance, cluster, auth } = anonymous;
  const calls: [string, () => Promise<unknown>][] = [
    ["Txn", () => kv.txn({ compare: [], success: [], failure: [] })],
    ["Compact", () => kv.compact({ revision: 1, physical: false })],
    ["LeaseGrant", () => lease.leaseGrant({ TTL: 10, ID: 0n })],
    ["LeaseRevoke", () => lease.leaseRevoke({ ID: 1n })],
    ["LeaseTimeToLive", () => lease.leaseTimeToLive({ ID: 1n, keys: false })],
    ["LeaseLeases", () => lease.leaseLeases({})],
    ["MemberAdd", () => cluster.memberAdd({ peerURLs: ["http://a:1"], isLearner: false })],
    ["MemberRemove", () => cluster.memberRemove({ ID: 1n })],
    ["MemberUpdate", () => cluster.memberUpdate({ ID: 1n, peerURLs: [] })],
    ["MemberList", () => cluster.memberList({ linearizable: false })],
    ["MemberPromote", () => cluster.memberPromote({ ID: 1n })],
    ["Alarm", () => maintenance.alarm({ action: 0, memberID: 0n, alarm: 0 })],
    ["Alarm set", () => maintenance.alarm({ action: 1, memberID: 0n, alarm: 1 })],
    ["Status", () => maintenance.status({})],
    ["Defragment", () => maintenance.defragment({})],
    ["Hash", () => maintenance.hash({})],
    ["HashKV", () => maintenance.hashKV({ revision: 0 })],
    ["MoveLeader", () => maintenance.moveLeader({ targetID: 1n })],
    ["Downgrade", () => maintenance.downgrade({ action: 0, version: "3.6.0" })],
    ["UserAdd", () => auth.userAdd({ name: "x", password: "y" })],
    ["UserList", () => auth.userList({})],
    ["UserGet", () => auth.userGet({ name: "alice" })],
    ["UserDelete", () => auth.userDelete({ name: "alice" })],
    ["UserChangePassword", () => auth.userChangePassword({ name: "alice", password: "x" })],
    ["RoleList", () => auth.roleList({})],
    ["RoleGet", () => auth.roleGet({ role: "r" })],
    ["RoleDelete", () => auth.roleDelete({ role: "r" })],
    ["AuthDisable", () => auth.authDisable({})],
    ["AuthEnable", () => auth.authEnable({})],
  ];
  const nothing = rpc.TxnRequest.fromPartial({});
  for (const [name, call] of calls) {
    // An empty transaction touches no keys, so both etcd and Portal allow it.
    const expected = name === "Txn" ? "ok" : empty;
    expect(await anonymous.outcome(() => call()), name).toBe(expected);
  }
  expect(await anonymous.outcome(() => kv.txn(nothing))).toBe("ok");
  expect((await auth.authStatus({})).enabled).toBe(true);
  expect(await stream(maintenance.snapshot({}))).toBe(empty);
  expect(await stream(kv.rangeStream({ key: bytes("a") }))).toBe(empty);
  expect(await anonymous.watchOnce("a")).toBe(
    "rpc error: code = InvalidArgument desc = etcdserver: user name is empty",
  );
  expect(await keepAlive(anonymous, 1n)).toBe(empty);
});

test("enforces a role's key ranges exactly at their boundaries", async () => {
  const cases: [string, string, string][] = [
    ["a", "", "ok"],
    ["a\xff\xff", "", "ok"],
    ["b", "", denied],
    ["A", "", denied],
    ["c", "", "ok"],
    ["c\0", "", denied],
    ["w", "", denied],
    ["a", "b", "ok"],
    ["a", "b\0", denied],
    ["`", "b", denied],
    ["a", "\0", denied],
    ["c", "\0", denied],
    ["\0", "\0", denied],
    ["a", "a\xff", "ok"],
    ["c", "c\0", "ok"],
    ["c", "d", denied],
    // An inverted range is checked even though it is empty.
    ["b", "a", denied],
  ];
  for (const [key, end, expected] of cases) {
    const what = JSON.stringify([key, end]);
    expect(await alice.get(key, end), what).toBe(expected);
    expect(await alice.get(key, end, { serializable: true }), what).toBe(expected);
    expect(await alice.get(key, end, { countOnly: true }), what).toBe(expected);
    expect(
      await stream(alice.kv.rangeStream({ key: bytes(key), rangeEnd: bytes(end) }, alice.options)),
      what,
    ).toBe(expected);
    const watched = await alice.watchOnce(key, end);
    if (expected === "ok") expect(watched, what).toBe("ok");
    else expect(watched, what).toMatch(/permission denied|watcher range is empty/);
  }
  expect(await alice.put("a2")).toBe("ok");
  expect(await alice.put("b")).toBe(denied);
  expect(await alice.put("c")).toBe(denied);
  expect(await alice.put("w")).toBe("ok");
  expect(await alice.put("w", { prevKv: true })).toBe(denied);
  expect(await alice.delete("w")).toBe("ok");
  expect(await alice.delete("w", "", { prevKv: true })).toBe(denied);
  expect(await alice.delete("a", "b")).toBe("ok");
  expect(await alice.delete("a", "c")).toBe(denied);
  expect(await alice.delete("a", "\0")).toBe(denied);
  expect(await alice.watchOnce("")).toMatch(/permission denied/);
});

test("checks the comparisons, both branches and the nested parts of a transaction", async () => {
  const range = (key: string): rpc.RequestOp => ({
    request: { $case: "requestRange", value: rpc.RangeRequest.fromPartial({ key: bytes(key) }) },
  });
  const put = (key: string, more: object = {}): rpc.RequestOp => ({
    request: {
      $case: "requestPut",
      value: rpc.PutRequest.fromPartial({ key: bytes(key), ...more }),
    },
  });
  const remove = (key: string, more: object = {}): rpc.RequestOp => ({
    request: {
      $case: "requestDeleteRange",
      value: rpc.DeleteRangeRequest.fromPartial({ key: bytes(key), ...more }),
    },
  });
  const compare = (key: string, rangeEnd = "") =>
    rpc.Compare.fromPartial({ key: bytes(key), rangeEnd: bytes(rangeEnd), target: 0 });
  const nested = (txn: object): rpc.RequestOp => ({
    request: { $case: "requestTxn", value: rpc.TxnRequest.fromPartial(txn) },
  });
  const cases: [object, string][] = [
    [{ success: [range("a")] }, "ok"],
    [{ success: [range("d")] }, denied],
    [{ failure: [range("d")] }, denied],
    [{ compare: [compare("d")] }, denied],
    [{ compare: [compare("a", "\0")] }, denied],
    [{ compare: [compare("c")], success: [put("a")] }, "ok"],
    [{ compare: [compare("d")], success: [put("a")] }, denied],
    [{ success: [put("a"), put("d")] }, denied],
    [{ failure: [put("d")] }, denied],
    [{ success: [put("w", { prevKv: true })] }, denied],
    [{ success: [remove("w", { prevKv: true })] }, denied],
    [{ success: [nested({ success: [put("a3")] })] }, "ok"],
    [{ success: [nested({ failure: [put("d")] })] }, denied],
    [{ success: [nested({ compare: [compare("d")] })] }, denied],
    [{ failure: [nested({ success: [nested({ failure: [range("d")] })] })] }, denied],
  ];
  for (const [i, [txn, expected]] of cases.entries()) {
    const request = rpc.TxnRequest.fromPartial(txn);
    expect(await alice.outcome((options) => alice.kv.txn(request, options)), `case ${i}`).toBe(
      expected,
    );
  }
  expect((await root.kv.range({ key: bytes("d") }, root.options)).kvs[0]?.version).toBe(1);
});

test("denies revoking, renewing, listing or attaching to a lease that holds forbidden keys", async () => {
  const { ID } = await root.lease.leaseGrant({ TTL: 100, ID: 0n }, root.options);
  expect(await alice.outcome((o) => alice.lease.leaseTimeToLive({ ID, keys: true }, o))).toBe("ok");
  expect(await keepAlive(alice, ID)).toBe("ok");
  expect(await root.put("d", { lease: ID })).toBe("ok");
  expect(await alice.outcome((o) => alice.lease.leaseTimeToLive({ ID, keys: true }, o))).toBe(
    denied,
  );
  expect(await alice.outcome((o) => alice.lease.leaseTimeToLive({ ID, keys: false }, o))).toBe(
    "ok",
  );
  expect(await alice.outcome((o) => alice.lease.leaseRevoke({ ID }, o))).toBe(denied);
  expect(await alice.outcome((o) => alice.lease.leaseLeases({}, o))).toBe(denied);
  expect(await keepAlive(alice, ID)).toBe(denied);
  expect(await alice.put("a9", { lease: ID })).toBe(denied);
  expect(await keepAlive(root, ID)).toBe("ok");
  expect(await root.outcome((o) => root.lease.leaseLeases({}, o))).toBe("ok");
  expect(await root.outcome((o) => root.lease.leaseRevoke({ ID }, o))).toBe("ok");
  expect(await alice.outcome((o) => alice.lease.leaseLeases({}, o))).toBe("ok");
});

test("denies admin calls to ordinary users, but lets them view their own user and roles", async () => {
  const { maintenance, cluster, auth, kv, options } = alice;
  const of = (call: () => Promise<unknown>) => alice.outcome(() => call());
  expect(await of(() => kv.compact({ revision: 1 }, options))).toBe(denied);
  expect(await of(() => maintenance.defragment({}, options))).toBe(denied);
  expect(await of(() => maintenance.hash({}, options))).toBe(denied);
  expect(await of(() => maintenance.hashKV({}, options))).toBe(denied);
  expect(await stream(maintenance.snapshot({}, options))).toBe(denied);
  expect(await of(() => maintenance.moveLeader({}, options))).toBe(denied);
  expect(await of(() => maintenance.downgrade({}, options))).toBe(denied);
  expect(await of(() => maintenance.alarm({ action: 0 }, options))).toBe("ok");
  expect(await of(() => maintenance.alarm({ action: 2, alarm: 1 }, options))).toBe(denied);
  expect(await of(() => maintenance.status({}, options))).toBe("ok");
  expect(await of(() => cluster.memberList({ linearizable: true }, options))).toBe("ok");
  expect(await of(() => cluster.memberAdd({ peerURLs: ["http://a:1"] }, options))).toBe(denied);
  expect(await of(() => cluster.memberAdd({ peerURLs: [] }, options))).toBe(
    "given member URLs are invalid",
  );
  expect(await of(() => cluster.memberRemove({ ID: 1n }, options))).toBe(denied);
  expect(await of(() => cluster.memberPromote({ ID: 1n }, options))).toBe(denied);
  expect(await of(() => auth.userGet({ name: "alice" }, options))).toBe("ok");
  expect(await of(() => auth.userGet({ name: "root" }, options))).toBe(denied);
  expect(await of(() => auth.roleGet({ role: "r" }, options))).toBe("ok");
  expect(await of(() => auth.roleGet({ role: "root" }, options))).toBe(denied);
  expect(await of(() => auth.userGrantRole({ user: "alice", role: "root" }, options))).toBe(denied);
  expect(await of(() => auth.userChangePassword({ name: "alice", password: "x" }, options))).toBe(
    denied,
  );
  expect(await of(() => auth.authDisable({}, options))).toBe(denied);
});

test("reads the first token or authorization value, with or without a Bearer prefix", async () => {
  const get = (metadata: Record<string, string | string[]>) => fixture.caller(metadata).get("a");
  expect(await get({ token })).toBe("ok");
  expect(await get({ authorization: token })).toBe("ok");
  expect(await get({ authorization: `Bearer ${token}` })).toBe("ok");
  expect(await get({ token: `Bearer ${token}` })).toBe("ok");
  expect(await get({ token: [token, "x"] })).toBe("ok");
  expect(await get({ token: ["x", token] })).toBe(invalid);
  expect(await get({ token: "x", authorization: token })).toBe(invalid);
  expect(await get({ authorization: `bearer ${token}` })).toBe(invalid);
  expect(await get({ authorization: `Basic ${token}` })).toBe(invalid);
  expect(await get({ token: "" })).toBe(invalid);
  expect(await get({ token: token.toUpperCase() })).toBe(invalid);
  expect(await get({ token: token.split(".")[0] as string })).toBe(invalid);
  expect(await get({ token: `${token}x` })).toBe(invalid);
  expect(await get({ "x-token": token })).toBe(empty);
  expect(await get({ "grpcgateway-authorization": token })).toBe(empty);
  expect(await get({ user: "root", username: "root" })).toBe(empty);
  expect(await fixture.caller({ token: "x" }).watchOnce("a")).toBe(
    "rpc error: code = Unauthenticated desc = etcdserver: invalid auth token",
  );
});

test("issues no token for a wrong password, an unknown user or a user without a password", async () => {
  const anonymous = fixture.caller();
  const logIn = (name: string, password: string) =>
    anonymous.outcome(() => anonymous.logIn(name, password));
  const failed = "authentication failed, invalid user ID or password";
  expect(await logIn("alice", "secret-of-alice")).toBe("ok");
  expect(await logIn("alice", "Secret-of-alice")).toBe(failed);
  expect(await logIn("alice", "")).toBe(failed);
  expect(await logIn("mallory", "secret-of-alice")).toBe(failed);
  expect(await logIn("", "")).toBe(failed);
  await root.auth.userAdd(
    { name: "by-certificate", password: "", options: { noPassword: true } },
    root.options,
  );
  expect(await logIn("by-certificate", "")).toBe(
    "auth: authentication failed, password was given for no password user",
  );
});

test("revokes a token when the password changes or the user is deleted", async () => {
  await addUser(root, "bob", "one", ["r"]);
  const first = await fixture.user("bob", "one");
  expect(await first.put("a")).toBe("ok");
  await root.auth.userChangePassword({ name: "bob", password: "two" }, root.options);
  expect(await first.put("a")).toBe(invalid);
  expect(await first.outcome(() => first.logIn("bob", "one"))).toMatch(/authentication failed/);
  const second = await fixture.user("bob", "two");
  expect(await second.put("a")).toBe("ok");
  await root.auth.userRevokeRole({ name: "bob", role: "r" }, root.options);
  expect(await second.put("a")).toBe(denied);
  expect(await second.get("a")).toBe(denied);
  await root.auth.userDelete({ name: "bob" }, root.options);
  expect(await second.put("a")).toBe(invalid);
  expect(await second.get("a", "", { serializable: true })).toBe(invalid);
});

test("never reveals a password, token or hash in the log or in an error", async () => {
  await addUser(root, "carol", "hunter2-carol");
  await root.auth.userChangePassword({ name: "carol", password: "hunter3-carol" }, root.options);
  const carol = await fixture.caller().logIn("carol", "hunter3-carol");
  const wrong = await fixture.caller().outcome(function () {
    return this.logIn("carol", "hunter4-carol");
  });
  await fixture.caller({ token: "token-of-mallory" }).get("a");
  const all = `${fixture.lines.join("")}${wrong}`;
  expect(all).toContain("invalid authentication was requested");
  expect(all).toContain("token-fingerprint");
  for (const secret of ["hunter", carol, token, "token-of-mallory", "secret-of-alice", "$2"]) {
    expect(all, secret).not.toContain(secret);
  }
});

test("restricts profiles and the log level endpoint to admins", async () => {
  const profiled = await AuthFixture.start({ "enable-pprof": "true" });
  try {
    const admin = await profiled.enable();
    await addUser(admin, "alice", "a");
    const rootToken = admin.options.metadata.get("token") as string;
    const ask = async (path: string, authorization?: string) =>
      (await fetch(`${profiled.url}${path}`, authorization ? { headers: { authorization } } : {}))
        .status;
    const aliceToken = await profiled.caller().logIn("alice", "a");
    for (const path of ["/debug/pprof/", "/debug/pprof/heap", "/config/local/log"]) {
      expect(await ask(path), path).toBe(403);
      expect(await ask(path, aliceToken), path).toBe(403);
    }
    expect(await ask("/debug/pprof/", rootToken)).toBe(200);
  } finally {
    await profiled.close();
  }
});

async function stream(answers: AsyncIterable<unknown>): Promise<string> {
  try {
    for await (const _ of answers);
    return "ok";
  } catch (error) {
    return (error as Error).message.replace(/^etcdserver: /, "");
  }
}

async function keepAlive(caller: Caller, id: bigint): Promise<string> {
  const open = caller.lease.leaseKeepAlive(caller.options);
  await open.write({ ID: id });
  try {
    for await (const _ of open) return "ok";
    return "ended";
  } catch (error) {
    return (error as Error).message.replace(/^etcdserver: /, "");
  } finally {
    open.cancel();
  }
}
