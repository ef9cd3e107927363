import { appendFile, readdir, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { withResolvers } from "../../../base/async/with-resolvers.ts";
import { failpoints } from "../../../base/failpoint.ts";
import { Random } from "../../../base/random.ts";
import { MessageType } from "../../../wire/generated/portal.ts";
import { field, frame, plainSet, RawPeer } from "../../server/native/testing/raw-peer.ts";
import { addRole, addUser, bytes } from "../../server/testing/auth-fixture.ts";
import { auditedMember } from "./testing/audited-member.ts";

const operation = ($case: string, value: object) => ({ request: { $case, value } }) as never;

test("a record has the time, caller, operation, keys, result and revision", async () => {
  const { fixture, finalRecords } = await auditedMember({ name: "m1" });
  await fixture.enable();
  const token = await fixture.caller().logIn("root", "r");
  const metadata = {
    token,
    "portal-on-behalf-of": "J%C3%B6rg%0A%",
    "portal-on-behalf-of-address": "::1",
  };
  const root = fixture.caller(metadata, { userAgent: "billing/2" });
  await root.put("/a/1");
  await root.delete("/a/", "/a0");
  const [put, deletion] = await finalRecords(/Put|Delete/);
  expect(put).toEqual({
    time: expect.stringMatching(/^\d{4}-.*\.\d{3}Z$/),
    member: "m1",
    operation: "Put",
    caller: {
      name: "root",
      address: expect.stringMatching(/^127\.0\.0\.1:\d+$/),
      library: "billing/2",
      protocol: "grpc",
      onBehalfOf: "Jörg\n%",
      onBehalfOfAddress: "::1",
    },
    result: "ok",
    revision: 2,
    keys: [{ action: "put", key: "/a/1" }],
  });
  expect(deletion?.keys).toEqual([{ action: "delete", key: "/a/", end: "/a0", deleted: 1 }]);
});

test.each([1, 2, 3])(
  "replaying the records of random transactions gives the store's keys, seed %i",
  async (seed) => {
    const { fixture, finalRecords } = await auditedMember();
    const { kv } = fixture.caller();
    const random = new Random(seed);
    const key = () => bytes(`k${random.between(10, 40)}`);
    const branch = (depth: number) =>
      Array.from({ length: random.below(4) }, () => {
        if (depth < 2 && random.chance(0.15)) return operation("requestTxn", txn(depth + 1));
        if (random.chance(0.5)) return operation("requestPut", { key: key() });
        const range = { key: key(), ...(random.chance(0.2) && { rangeEnd: key() }) };
        return operation(random.pick(["requestRange", "requestDeleteRange"]), range);
      });
    const txn = (depth: number): object => ({
      compare: [{ key: key() }],
      success: branch(depth),
      failure: branch(depth),
    });
    await Promise.allSettled(Array.from({ length: 500 }, () => kv.txn(txn(0))));
    const { kvs } = await kv.range({ key: bytes("k"), rangeEnd: bytes("l") });
    const model = new Map();
    const applied = (await finalRecords()).filter(({ result }) => result === "ok");
    for (const { keys = [], revision } of applied.sort((a, b) => a.revision! - b.revision!)) {
      for (const { action, key = "", end = `${key}\0`, deleted } of keys) {
        const isDeleted = (one: string) => one >= key && one < end && model.delete(one);
        if (action === "put") model.set(key, revision);
        else if (deleted !== 0) expect([...model.keys()].filter(isDeleted)).toHaveLength(deleted!);
      }
    }
    expect(applied.length).toBeGreaterThan(200);
    expect(model).toEqual(
      new Map(kvs.map((one) => [Buffer.from(one.key).toString(), one.modRevision])),
    );
  },
);

test.each(["Put", "RoleAdd"])(
  "a %s whose client hangs up is recorded with its true result",
  async (name) => {
    const { fixture, records } = await auditedMember();
    const { kv, auth } = fixture.caller();
    const [reached, resumed] = [withResolvers<void>(), withResolvers<undefined>()];
    const reach = () => {
      reached.resolve();
      return resumed.promise;
    };
    failpoints.raftBeforeSave = { term: "sleep", reach, reachSync() {} };
    onTestFinished(() => {
      failpoints.raftBeforeSave = undefined;
    });
    const client = new AbortController();
    const options = { signal: client.signal };
    const call =
      name === "Put" ? kv.put({ key: bytes("a") }, options) : auth.roleAdd({ name }, options);
    await reached.promise;
    client.abort();
    await expect(call).rejects.toThrow();
    await kv.range({ key: bytes("a"), serializable: true });
    resumed.resolve(undefined);
    await expect.poll(records).toMatchObject([{ operation: name, result: "ok" }]);
  },
);

test("the keys of a revoked and of an expired lease are recorded", async () => {
  const { fixture, records } = await auditedMember({
    "heartbeat-interval": "20",
    "election-timeout": "500",
  });
  const caller = fixture.caller();
  await caller.lease.leaseGrant({ ID: -2n, TTL: 600 });
  for (const key of ["a", "b"]) await caller.put(key, { lease: -2n });
  await caller.lease.leaseRevoke({ ID: -2n });
  await Promise.all([
    caller.lease.leaseGrant({ ID: 255n, TTL: 1 }),
    caller.put("c", { lease: 255n }),
  ]);
  const [revoked, expired] = ["fffffffffffffffe", "00000000000000ff"];
  await expect
    .poll(() => records(/Lease/))
    .toMatchObject([
      { operation: "LeaseGrant", lease: revoked },
      { operation: "LeaseRevoke", lease: revoked, revision: 4, keys: [{ key: "a" }, { key: "b" }] },
      { operation: "LeaseGrant", lease: expired },
      {
        operation: "LeaseExpire",
        lease: expired,
        revision: 6,
        keys: [{ action: "delete", key: "c" }],
      },
    ]);
  expect((await records(/Put/)).at(-1)?.keys?.[0]?.lease).toBe(expired);
});

test("reads are recorded if they touch a chosen prefix", async () => {
  const { fixture, finalRecords } = await auditedMember({ "audit-read-prefixes": "/s/,/é/" });
  const caller = fixture.caller();
  for (const key of ["/s/a", "/t/a", "/s", "/\xc3\xa9/a"]) await caller.get(key);
  await caller.get("\0", "\0");
  await caller.get("/a", "/s/");
  const targetUnion = { $case: "value", value: bytes("guess") } as const;
  await caller.kv.txn({ compare: [{ key: bytes("/s/b"), target: 3, targetUnion }] });
  await caller.kv.txn({
    success: ["/t/c", "/s/c"].map((key) => operation("requestRange", { key: bytes(key) })),
  });
  const keys = (await finalRecords()).flatMap((record) => record.keys?.map(({ key }) => key));
  expect(keys).toEqual(["/s/a", "/é/a", "\0", "/s/b", "/s/c"]);
});

test("keys cannot forge a line or control a terminal, and long ones are cut", async () => {
  const { fixture, finalRecords, text } = await auditedMember();
  const hostile = '"}\n{"a":"\\\x1b[2J\u009b\u202e\x7f';
  const keys = [Buffer.from(hostile), Buffer.of(0xff, 0), Buffer.alloc(5000, "k")];
  for (const key of keys) await fixture.caller().kv.put({ key });
  expect((await finalRecords()).flatMap((record) => record.keys)).toEqual([
    { action: "put", key: hostile },
    { action: "put", keyBase64: "/wA=" },
    { action: "put", key: "k".repeat(4096), truncated: true },
  ]);
  expect(await text()).toMatch(/^[ -~\n]+$/);
});

test("a call that ends its own login still names its user", async () => {
  const { fixture, finalRecords } = await auditedMember();
  const root = await fixture.enable();
  await addRole(root, "reader", [[0, "/a/", "/a0"]]);
  await addUser(root, "ann", "a", ["root"]);
  const ann = await fixture.user("ann", "a");
  await ann.auth.userDelete({ name: "ann" }, ann.options);
  await root.auth.authDisable({}, root.options);
  expect(await finalRecords(/Permission|UserDelete|AuthDisable/)).toMatchObject([
    { request: { name: "reader", permType: "READ", key: "/a/", rangeEnd: "/a0" } },
    { caller: { name: "ann" }, request: { name: "ann" } },
    { caller: { name: "root" } },
  ]);
});

test("the first call with a JWT names its user, although the token is verified later", async () => {
  const keyFile = join(dirname((await auditedMember()).path), "key");
  await writeFile(keyFile, "k".repeat(32));
  const { fixture, finalRecords } = await auditedMember({
    "auth-token": `jwt,sign-method=HS256,priv-key=${keyFile}`,
  });
  const root = await fixture.enable();
  await root.put("/a/1");
  const { callers } = await root.maintenance.load({}, root.options);
  expect(callers.filter((one) => one.prefixes.some((row) => row.writes))).toMatchObject([
    { name: "root" },
  ]);
  expect(await finalRecords(/Put/)).toMatchObject([{ caller: { name: "root" } }]);
});

test("a native login with a token is recorded without the token", async () => {
  const { fixture, finalRecords, text } = await auditedMember({
    "listen-native-urls": "127.0.0.1:0",
  });
  await fixture.enable();
  const token = await fixture.caller().logIn("root", "r");
  const peer = await RawPeer.connect(fixture.server.nativeUrls[0]!);
  const logIn = (text: string) => frame(MessageType.MsgAuthReq, field(3, text));
  peer.send(logIn("wrong"), logIn(token), plainSet("a", "1"));
  await peer.take(3);
  peer.destroy();
  expect((await finalRecords()).slice(-3)).toMatchObject([
    { operation: "Authenticate", result: "refused" },
    { operation: "Authenticate", result: "ok", caller: { name: "root" } },
    { operation: "Put", result: "ok", caller: { name: "root", protocol: "native" } },
  ]);
  expect(await text()).not.toContain(token);
});

test("refusals before a handler and administrative HTTP requests are recorded", async () => {
  const { fixture, finalRecords } = await auditedMember({ cors: "http://good.test" });
  const caller = fixture.caller();
  await caller.put("a", { value: Buffer.alloc(3 << 20) });
  const success = Array.from({ length: 200 }, (_, at) =>
    operation("requestPut", { key: bytes(`${at}`) }),
  );
  await expect(caller.kv.txn({ success })).rejects.toThrow("too many");
  await fetch(`${fixture.url}/v3/kv/put`, {
    method: "POST",
    headers: { origin: "http://bad.test" },
  });
  await fetch(`${fixture.url}/config/local/log?level=error`, { method: "PUT" });
  await fetch(`${fixture.url}/health`);
  expect(await finalRecords()).toMatchObject([
    { operation: "Put", result: "refused" },
    { operation: "Txn", result: "refused", omittedKeys: 184 },
    { operation: "POST /v3/kv/put", result: "refused" },
    { operation: "PUT /config/local/log", result: "ok" },
  ]);
});

test("a second run appends to the file, after a line that a crash has torn", async () => {
  const first = await auditedMember();
  await first.finalRecords();
  await appendFile(first.path, '{"operation":"Torn"}');
  const second = await auditedMember({ "audit-log": first.path });
  const operations = (await second.finalRecords(/./)).map((record) => record.operation);
  expect(operations).toEqual(["AuditStart", "AuditStop", "Torn", "AuditStart", "AuditStop"]);
});

test("the file is rotated by the settings of the ordinary log", async () => {
  const { fixture, finalRecords, path } = await auditedMember({
    "log-rotation-config-json": '{"maxsize": 1}',
  });
  const caller = fixture.caller();
  await Promise.all(Array.from({ length: 300 }, () => caller.put("k".repeat(4000))));
  expect((await finalRecords()).at(-1)?.revision).toBe(301);
  expect(await readdir(dirname(path))).toEqual([
    expect.stringMatching(/^audit-.*log$/),
    "audit.log",
  ]);
});

test.runIf(process.platform === "linux")(
  "a member serves and stops while its audit output is full",
  async () => {
    const { fixture, close } = await auditedMember({ "audit-log": "/dev/full" });
    expect(await fixture.caller().put("a")).toBe("ok");
    await expect.poll(() => fixture.lines.join()).toMatch(/cannot write the audit log.*ENOSPC/);
    await close();
    expect(fixture.lines.join()).toContain("the last audit records are lost");
  },
);

test.each([
  [{ "audit-log": import.meta.dirname }, /cannot open .* for --audit-log/],
  [{ "audit-log": "true" }, /takes a destination/],
  [{ "audit-log": "", "audit-read-prefixes": "/a" }, /requires --audit-log/],
  [{ "audit-log": "a.log", "log-outputs": "./a.log" }, /both name a\.log/],
])("a member refuses to start with %j", async (flags, message) => {
  await expect(auditedMember(flags)).rejects.toThrow(message);
});

test("a read whose client hangs up after the first values is not recorded as failed", async () => {
  const { fixture, records } = await auditedMember({ "audit-read-prefixes": "/s/" });
  const caller = fixture.caller();
  const value = Buffer.alloc(20_000);
  await Promise.all(Array.from({ length: 2000 }, (_, at) => caller.put(`/s/${at}`, { value })));
  for await (const _ of caller.kv.rangeStream({ key: bytes("/s/"), rangeEnd: bytes("/s0") })) break;
  await expect.poll(() => records(/Range/)).toHaveLength(1);
  expect(await records(/Range/)).toMatchObject([{ result: "unknown", keys: [{ key: "/s/" }] }]);
});
