// Tests what a web page of another site can do to a member with default flags.

import { once } from "node:events";
import http from "node:http";
import http2 from "node:http2";
import { connect } from "node:net";
import { text } from "node:stream/consumers";
import { afterAll, expect, onTestFinished, test } from "vitest";
import { silentLogger } from "../../../base/log/logger.ts";
import { KeptKeys, registerEndpoint } from "../../../client/index.ts";
import { discover } from "../../../groupcache/peers/discovery.ts";
import { PortalAuth } from "../../../micro/auth/portal-auth.ts";
import { PortalRegistry } from "../../../micro/registry/portal-registry.ts";
import { Portal, type PortalOptions } from "../../../portal.ts";
import { discoveryKeys } from "../../../scheduler/agent/traffic/discovery-keys.ts";
import { keys, plannerElection, prefixes } from "../../../scheduler/shared/model/keys.ts";
import type { OrderRecord } from "../../../scheduler/shared/model/records.ts";
import { workerSpecSchema } from "../../../scheduler/shared/model/worker-spec.ts";
import { PutRequest } from "../../../wire/generated/rpc.ts";
import { routes } from "../gateway/routes.ts";
import { rpcMethods } from "../rpc-methods.ts";

type Headers = Record<string, string>;

/** With `listen`, an embedded member has the defaults of `portal server`. */
const likeServer = { memory: true, listen: "127.0.0.1:0" };
const portal = await Portal.start({
  ...likeServer,
  flags: { "listen-native-urls": "127.0.0.1:0" },
});
afterAll(() => portal.close());
const { client } = portal;

const foreign = { origin: "http://other.example" };
const rebound = { origin: "http://other.example:2379", host: "other.example:2379" };
const pages: Headers[] = [foreign, { origin: "null" }, rebound];

async function start(flags: PortalOptions["flags"] = {}): Promise<Portal> {
  const member = await Portal.start({ ...likeServer, flags });
  onTestFinished(() => member.close());
  return member;
}

async function send(
  path: string,
  body: object,
  headers: Headers = foreign,
  member = portal,
  method = "POST",
) {
  const request = http.request(member.endpoints[0] + path, { method, headers, agent: false });
  const [response] = (await once(request.end(JSON.stringify(body)), "response")) as [
    http.IncomingMessage,
  ];
  return { status: response.statusCode, body: await text(response) };
}

async function put(key: string, value = "x", headers?: Headers, member?: Portal) {
  return (await send("/v3/kv/put", { key: b64(key), value: b64(value) }, headers, member)).status;
}

const b64 = (plain: string) => Buffer.from(plain).toString("base64");
const revision = async () => (await client.getAll("a")).revision;
const grant = async () =>
  JSON.parse((await send("/v3/lease/grant", { TTL: 600 })).body).ID as string;

/** Creates a key on a new lease, and returns a request of each inspected method that changes it. */
async function requestsUnder(name: string): Promise<Record<string, object>> {
  const lease = await grant();
  const key = b64(`${name}/${BigInt(lease).toString(16)}`);
  const created = await send("/v3/kv/put", { key, lease }, {});
  const leader = { key, lease, rev: JSON.parse(created.body).header.revision };
  return {
    Put: { key, lease, ignore_value: true },
    DeleteRange: { key },
    Txn: { failure: [{ requestTxn: { success: [{ request_put: { key, ignoreLease: true } }] } }] },
    LeaseRevoke: { ID: lease },
    Lock: { name: b64(name), lease },
    Unlock: { key },
    Campaign: { name: b64(name), lease, value: b64("x") },
    Proclaim: { leader, value: b64("x") },
    Resign: { leader },
  };
}

const ruleOf = (method: string) => rpcMethods.get(method)?.crossSite;
const routesWhere = (matches: (rule: unknown, name: string) => boolean) =>
  [...routes]
    .map(([path, { method }]) => [path, method.split("/")[2] as string, ruleOf(method)] as const)
    .filter(([, name, rule]) => matches(rule, name));

test("leaves open only the methods that cannot change a key or the cluster", () => {
  const open = [...rpcMethods.keys()].filter((method) => ruleOf(method) === "open");
  const harmless =
    /\/(Range(Stream)?|Compact|Watch|Lease(Grant|KeepAlive|TimeToLive|Leases)|Hash(KV)?|Authenticate|Leader|Observe|Check|\w*(List|Get|Status))$/;
  expect(open).toEqual([...rpcMethods.keys()].filter((method) => harmless.test(method)));
});

test.each(routesWhere((rule, name) => rule === "inspect" && name !== "Alarm"))(
  "%s changes other keys for a page, but not the scheduler's",
  async (path, name) => {
    const request = (await requestsUnder(`scheduler/workers/${path}`))[name] as object;
    const before = await revision();
    for (const page of pages) {
      for (const route of [path, path.replace("v3", "v3beta")]) {
        const reply = await send(route, request, page);
        expect(reply).toEqual({ status: 403, body: expect.stringMatching(/scheduler\/.*--cors/) });
      }
      const other = (await requestsUnder(`app${path}/${page.origin}`))[name] as object;
      expect(await send(path, other, page)).toMatchObject({ status: 200 });
    }
    const changed = await client.getAll({ prefix: "scheduler/" });
    expect(changed.kvs.every((kv) => kv.modRevision <= before)).toBe(true);
    // A program sends no Origin, and may use any host name.
    expect(await send(path, request, { host: "other.example" })).toMatchObject({ status: 200 });
  },
);

test.each(routesWhere((rule, name) => rule === "administration" || name === "Alarm"))(
  "%s refuses a page",
  async (path) => {
    for (const page of pages) {
      const { body } = await send(path, { action: "ACTIVATE" }, page);
      expect(body).toMatch(/"code":7.*may not administer the cluster.*--cors/);
    }
  },
);

test("lets a page read every key and list the alarms", async () => {
  await client.put("scheduler/readable", "1");
  const all = await send("/v3/kv/range", { key: "AA==", range_end: "AA==" });
  expect(all.body).toContain(b64("scheduler/readable"));
  expect(await send("/v3/maintenance/alarm", {})).toMatchObject({ status: 200 });
});

test.each([
  ["\0", "\0", 403],
  ["s", "t", 403],
  ["scheduler/z", "\0", 403],
  ["scheduler", "scheduler-", 200],
  ["scheduler.", "scheduler/", 200],
  ["scheduler.", "scheduler/\0", 403],
  ["scheduler0", "t", 200],
  ["u", "\0", 200],
])("answers a page that deletes the range from %j to %j with %i", async (from, to, status) => {
  const range = { key: b64(from), rangeEnd: b64(to) };
  expect(await send("/v3/kv/deleterange", range)).toMatchObject({ status });
  const success = [{ request_range: range }, { request_delete_range: range }];
  expect(await send("/v3/kv/txn", { success })).toMatchObject({ status });
});

test("protects every prefix of the scheduler and every key that an agent publishes", async () => {
  const publish = { to: ["grpc", "registry", "traefik"] };
  const order = { worker: "web", slot: "0", generation: 1, spec: { publish } } as OrderRecord;
  const published = discoveryKeys({ order, fencingToken: 1, address: "127.0.0.1:80" });
  expect(published.size).toBe(3);
  for (const [key, value] of published) expect(await put(key, value), key).toBe(403);
  for (const prefix of [...Object.values(prefixes), `${plannerElection}/`]) {
    expect(await put(`${prefix}x`), prefix).toBe(403);
  }
});

test("protects the records of services, the resolver and the cache under any prefix", async () => {
  const member = await start();
  const address = "127.0.0.1:80";
  const nodes = [{ id: "1", address, metadata: {} }];
  const service = { name: "shop", version: "1", metadata: {}, endpoints: [], nodes };
  const registries = [{}, { prefix: "own/" }].map(
    (options) => new PortalRegistry(member.client, options),
  );
  for (const registry of registries) await registry.register(service);
  const auth = new PortalAuth(member.client, { key: "k".repeat(32) });
  await auth.generate("ann");
  const kept = new KeptKeys(member.client, { ttlMs: 60_000 });
  await registerEndpoint(kept, "shop/orders", { address });
  const events = { onPeers: async () => {}, onGap() {}, log: silentLogger };
  const peer = await discover(member.client, { service: "cache" }).register(address, events);
  const { kvs } = await member.client.getAll({ prefix: "" });
  await Promise.all([peer.leave(), ...[kept, auth, ...registries].map((one) => one.close())]);

  expect(kvs).toHaveLength(5);
  for (const { key, text: value } of kvs) {
    const name = Buffer.from(key).toString();
    expect(await put(name, value), name).toBe(403);
    expect(await put(name, `\uFEFF ${value}`), name).toBe(403);
  }
  const campaign = { name: b64("shop"), value: b64('{"\\u0061ddr":"other.example:80"}') };
  expect(await send("/v3/election/campaign", campaign)).toMatchObject({ status: 403 });
  expect(await put("people/ann", '{"name":"Ann","address":"1 High St","addr":"none"}')).toBe(200);
  expect(await put("/micro/store/a")).toBe(200);
});

test("protects the keys that a worker names, for as long as it can be rolled back to them", async () => {
  const member = await start();
  const record = (fields: object) =>
    JSON.stringify({
      spec: workerSpecSchema.parse({ name: "web", run: { shell: "true" }, ...fields }),
    });
  const statuses = () =>
    Promise.all(["app/é", "app/b"].map((key) => put(key, "x", foreign, member)));
  expect(await statuses()).toEqual([200, 200]);

  const first = record({ secrets: { NODE_OPTIONS: "app/é" } });
  await member.client.put(keys.worker("web"), first);
  expect(await statuses()).toEqual([403, 200]);
  const range = { key: b64("app/"), range_end: b64("app0") };
  expect(await send("/v3/kv/deleterange", range, foreign, member)).toMatchObject({ status: 403 });

  await member.client.put(keys.revision("web", 1), first);
  await member.client.put(keys.worker("web"), record({ configuration: { PATH: "app/b" } }));
  expect(await statuses()).toEqual([403, 403]);

  await member.client.delete({ prefix: prefixes.all });
  expect(await statuses()).toEqual([200, 200]);
});

test("ignores metadata with which a page claims another origin", async () => {
  const claims = { "grpc-metadata-origin": "http://localhost", "grpc-metadata-host": "localhost" };
  expect(await put("scheduler/a", "x", { ...foreign, ...claims })).toBe(403);
});

test("trusts the origins and host names that the operator names, but not *", async () => {
  const named = await start({ cors: `*,${foreign.origin}` });
  expect(await put("scheduler/a", "x", foreign, named)).toBe(200);
  expect(await put("scheduler/a", "x", rebound, named)).toBe(403);
  for (const flags of [
    { "host-whitelist": "other.example" },
    { "advertise-client-urls": rebound.origin },
  ]) {
    expect(await put("scheduler/a", "x", rebound, await start(flags))).toBe(200);
  }
});

test("leaves the decision to the user's roles if a page sends a valid token", async () => {
  const member = await start({ "bcrypt-cost": "4" });
  const putAs = (authorization: string) =>
    put("scheduler/a", "x", { ...foreign, authorization }, member);
  expect(await putAs("invented.1")).toBe(403);
  const { auth } = member.client;
  await auth.userAdd("root", { password: "secret" });
  await auth.userGrantRole("root", "root");
  await auth.enable();
  expect(await putAs(await auth.authenticate("root", "secret"))).toBe(200);
  expect(await putAs("invented.1")).toBe(401);
  expect((await send("/v3/kv/put", { key: b64("a") }, foreign, member)).body).toContain(
    "user name is empty",
  );
});

test("applies the same rule to gRPC, which a browser can send over TLS", async () => {
  const session = http2.connect(portal.endpoints[0] as string);
  onTestFinished(() => session.destroy());
  const statusOf = async (key: string) => {
    const message = PutRequest.encode(PutRequest.fromPartial({ key: Buffer.from(key) })).finish();
    const head = {
      ":method": "POST",
      ":path": "/etcdserverpb.KV/Put",
      "content-type": "application/grpc",
    };
    const stream = session.request({ ...head, ...foreign });
    const received: Record<string, unknown> = {};
    for (const event of ["response", "trailers"])
      stream.on(event, (headers) => Object.assign(received, headers));
    await once(stream.end(Buffer.from([0, 0, 0, 0, message.length, ...message])).resume(), "close");
    return received["grpc-status"];
  };
  expect([await statusOf("scheduler/workers/a"), await statusOf("a")]).toEqual(["7", "0"]);
});

test("refuses a page that changes the log level or takes a profile", async () => {
  const member = await start({ "enable-pprof": "true" });
  const refused = { status: 403, body: expect.stringContaining("--cors") };
  expect(await send("/config/local/log?level=debug", {}, rebound, member, "PUT")).toEqual(refused);
  const profile = await fetch(`${member.endpoints[0]}/debug/pprof/cmdline`, { headers: foreign });
  expect(profile.status).toBe(403);
});

test("closes a native connection that starts with an HTTP request", async () => {
  const socket = connect(Number(portal.nativeEndpoints[0]?.split(":")[1]), "127.0.0.1");
  socket.write("POST / HTTP/1.1\r\nhost: 127.0.0.1\r\n\r\n");
  expect(await text(socket)).toContain("only Portal's native protocol");
});
