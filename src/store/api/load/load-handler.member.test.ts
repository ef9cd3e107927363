import { expect, onTestFinished, test } from "vitest";
import { MessageType } from "../../../wire/generated/portal.ts";
import { field, frame, plainGet, plainSet, RawPeer } from "../../server/native/testing/raw-peer.ts";
import {
  AuthFixture,
  addRole,
  addUser,
  bytes,
  type Caller,
  type Flags,
} from "../../server/testing/auth-fixture.ts";

async function start(flags: Flags = {}) {
  const fixture = await AuthFixture.start(flags);
  onTestFinished(() => fixture.close());
  return fixture;
}

/** Returns the rows by "caller prefix". */
async function loadOf(asker: Caller) {
  const { callers } = await asker.maintenance.load({ windowMs: 60_000 }, asker.options);
  return Object.fromEntries(
    callers.flatMap(({ name, library, prefixes }) =>
      prefixes.map((row) => [`${name || library} ${Buffer.from(row.prefix)}`, row]),
    ),
  );
}

test("calls, bytes, time, watches and leases are counted by caller and prefix", async () => {
  const fixture = await start();
  const [writer, reader] = ["writer", "reader"].map((userAgent) =>
    fixture.caller({}, { userAgent }),
  ) as [Caller, Caller];
  const watch = reader.watch.watch();
  const events = watch[Symbol.asyncIterator]();
  await watch.write({
    requestUnion: { $case: "createRequest", value: { key: bytes("/a/"), rangeEnd: bytes("/a0") } },
  });
  await events.next();
  const value = { key: bytes(`/a/b/${"k".repeat(200)}`), value: Buffer.alloc(100_000) };
  await writer.kv.txn({
    compare: [{ key: bytes("/x/y") }],
    success: [{ request: { $case: "requestPut", value } }],
  });
  await events.next();
  await writer.delete("/a/b/secret/");
  await reader.get("/a/b/", "/a/b0");
  const renewals = writer.lease.leaseKeepAlive();
  await renewals.write({ ID: (await writer.lease.leaseGrant({ TTL: 60 })).ID });
  for await (const _ of renewals) break;
  const large = expect.closeTo(100_300, -3);
  const load = await loadOf(writer);
  expect(load).toMatchObject({
    "writer /a/b/": { calls: 2, writes: 2, receivedBytes: large },
    "writer ": { calls: 2, leaseGrants: 1, leaseRenewals: 1 },
    "reader /a/b/": { calls: 1, writes: 0, sentBytes: large },
    "reader /a/": { calls: 1, watches: 1, sentBytes: large },
  });
  expect(load["reader /a/b/"]?.timeUs).toBeGreaterThan(0);
  watch.cancel();
  await expect.poll(() => loadOf(reader)).toMatchObject({ "reader /a/": { watches: 0 } });
});

test("the gateway and the native protocol are counted under their client's name", async () => {
  const fixture = await start({ "listen-native-urls": "127.0.0.1:0" });
  const body = JSON.stringify({ key: btoa("h:1") });
  await fetch(`${fixture.url}/v3/kv/put`, {
    method: "POST",
    body,
    headers: { "user-agent": "curl" },
  });
  const peer = await RawPeer.connect(fixture.server.nativeUrls[0]!);
  peer.send(frame(MessageType.MsgHelloReq, field(2, "raw")), plainSet("n:1", "v"), plainGet("n:1"));
  await peer.take(3);
  peer.destroy();
  expect(await loadOf(fixture.caller())).toMatchObject({
    "curl h:": { calls: 1, writes: 1 },
    "raw n:": { calls: 2, writes: 1 },
  });
});

test("only an administrator sees other callers, and prefixes that the user may not read", async () => {
  const fixture = await start();
  const root = await fixture.enable();
  await addRole(root, "app", [
    [2, "/app/", "/app0"],
    [1, "/drop/", "/drop0"],
  ]);
  await addUser(root, "ann", "a", ["app"]);
  const ann = await fixture.user("ann", "a");
  await root.put("/app/of-root/1");
  for (const key of ["/app/1", "/drop/1", "/other/1"]) await ann.put(key);
  await ann.watchOnce("/other/1");
  expect(Object.keys(await loadOf(ann)).sort()).toEqual(["ann ", "ann /app/"]);
  expect(await loadOf(root)).toMatchObject({
    "ann /other/": { refusals: 2 },
    "root /app/of-root/": {},
  });
  await expect(loadOf(fixture.caller())).rejects.toThrow("user name is empty");
  expect(await (await fetch(`${fixture.url}/metrics`)).text()).not.toMatch(/"ann"|\/app\//);
});

test.each([
  [{}, "/app/sessions/"],
  [{ "log-key-levels": "1" }, "/app/"],
])(
  "with %j, a slow request's line names its caller and %s, but not its key",
  async (flags, prefix) => {
    const fixture = await start({ "warning-unary-request-duration": "1ns", ...flags });
    await (await fixture.enable()).put("/app/sessions/secret-id/data");
    const line = () => JSON.parse(fixture.lines.find((one) => one.includes("KV/Put")) ?? "{}");
    await expect.poll(line).toMatchObject({
      user: "root",
      library: "grpc-portal/0.1",
      prefix,
      "request size": 33,
    });
    expect(fixture.lines.join()).not.toContain("secret-id");
  },
);

test("the debug log has no value, even of a slow or refused request", async () => {
  const fixture = await start({ "warning-unary-request-duration": "1ns" });
  const caller = fixture.caller();
  const [key, value] = [bytes("/app/a"), Buffer.from("hunter2-value")];
  await caller.put("/app/a", { value });
  expect(await caller.put("/app/a", { value, lease: 1n })).toContain("lease not found");
  await caller.get("/app/a");
  await caller.kv.txn({ success: [{ request: { $case: "requestPut", value: { key, value } } }] });
  await expect.poll(() => fixture.lines.join()).toContain("KV/Txn");
  for (const form of [`${value}`, value.toString("base64"), value.toString("hex"), value.join()])
    expect(fixture.lines.join()).not.toContain(form);
});

test("a flood is estimated, while its large calls and other connections are counted exactly", async () => {
  const fixture = await start();
  const flood = fixture.caller({}, { userAgent: "flood" });
  const quiet = fixture.caller({}, { userAgent: "quiet" });
  await quiet.put("/large/1", { value: Buffer.alloc(20_000) });
  for (let round = 0; round < 20; round++) {
    await Promise.all(Array.from({ length: 500 }, (_, at) => flood.get(`/${at % 2}/key`)));
    await Promise.all([flood.get("/large/1"), flood.get("/list/", "/list0"), quiet.get("/0/key")]);
  }
  // The tolerance of 2,000 is more than six standard deviations.
  const half = { calls: expect.toSatisfy((calls) => Math.abs(calls - 5000) < 2000) };
  expect(await loadOf(quiet)).toMatchObject({
    "flood /0/": half,
    "flood /1/": half,
    "flood /large/": { calls: 20 },
    "flood /list/": { calls: 20 },
    "quiet /0/": { calls: 20 },
  });
});

test("only an administrator sees hot keys, and no small key that was used once", async () => {
  const fixture = await start();
  const root = await fixture.enable();
  await addRole(root, "all", [[2, "\0", "\0"]]);
  await addUser(root, "ann", "a", ["all"]);
  const ann = await fixture.user("ann", "a");
  const long = "l".repeat(128);
  await ann.put("sess:secret");
  await ann.put("/large", { value: Buffer.alloc(70_000) });
  for (let round = 0; round < 3; round++) {
    await Promise.all(
      ["/flags", "x", "app/db", long, `${long}${round}`].map((key) => ann.get(key)),
    );
    await Promise.all([
      ann.get("billing.", "billing/"),
      ann.watchOnce("w"),
      ann.kv.txn({}, ann.options),
    ]);
  }
  const keysOf = async (asker: Caller) =>
    Object.values(await loadOf(asker))
      .flatMap(({ keys }) => keys)
      .map(({ prefix, isKey }) => `${Buffer.from(prefix)}${isKey ? "" : "*"}`);
  expect((await keysOf(root)).sort()).toEqual([
    "/flags",
    "/large",
    "app/db",
    "billing.*",
    long,
    `${long}*`,
    "w",
    "x",
  ]);
  expect(await loadOf(root)).toMatchObject({ "ann app/": { calls: 3, keys: [{ calls: 3 }] } });
  expect(await keysOf(ann)).toEqual([]);
});
