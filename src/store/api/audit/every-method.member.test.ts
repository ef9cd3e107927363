// Calls every method of rpc-methods.ts over every protocol that offers it, and checks its record.
// biome-ignore-all lint/suspicious/noExplicitAny: the same code handles the messages of every method.
import { once } from "node:events";
import { expect, test } from "vitest";
import { WebSocket } from "ws";
import { ElectionDefinition } from "../../../wire/generated/election.ts";
import { HealthDefinition } from "../../../wire/generated/health.ts";
import { LockDefinition } from "../../../wire/generated/lock.ts";
import { MessageType } from "../../../wire/generated/portal.ts";
import * as rpc from "../../../wire/generated/rpc.ts";
import { field, frame, RawPeer } from "../../server/native/testing/raw-peer.ts";
import { rpcMethods } from "../rpc-methods.ts";
import { auditedMember } from "./testing/audited-member.ts";

/** These methods change and administer nothing. Every other one, including a new one, needs a record. */
const queries =
  /\/(LeaseKeepAlive|LeaseTimeToLive|LeaseLeases|MemberList|Status|Load|AuthStatus)$|\.Health\//;
const keyReads = /\/(Range|RangeStream|Watch|Leader|Observe)$/;
const secret = "top-secret-1";

const services: any[] = [
  ...Object.values(rpc).filter((one) => Object(one).fullName),
  ...[LockDefinition, ElectionDefinition, HealthDefinition],
];
const definitions = new Map<string, any>(
  services.flatMap((service) =>
    Object.entries<any>(service.methods).map(([stub, method]) => [
      `/${service.fullName}/${method.name}`,
      { ...method, service, stub },
    ]),
  ),
);
const ownNativeTypes = {
  MsgSetReq: "/etcdserverpb.KV/Put",
  MsgGetReq: "/etcdserverpb.KV/Range",
  MsgAuthReq: "/etcdserverpb.Auth/Authenticate",
  MsgWatchCreateReq: "/etcdserverpb.Watch/Watch",
  MsgLeaseKeepAliveReq: "/etcdserverpb.Lease/LeaseKeepAlive",
};
const nativeTypes = Object.entries<string>(ownNativeTypes).concat(
  [...rpcMethods].flatMap(([path, { native }]) => (native ? [[native, path]] : [])),
);
const routes = [...rpcMethods].flatMap(([path, { gateway }]) => gateway.map((one) => [one, path]));

/** Each protocol has pairs of a target and a method, and a function that waits for one response. */
const protocols: Record<string, [string[][], (call: any) => Promise<unknown>]> = {
  grpc: [
    [...rpcMethods.keys()].map((path) => [path, path]),
    async ({ fixture, method, request, library, token }) => {
      const caller = fixture.caller(token ? { token } : {}, { userAgent: library });
      const stub = caller.client(method.service)[method.stub];
      if (!method.responseStream) return stub(request, caller.options);
      const stream = method.requestStream ? stub(caller.options) : stub(request, caller.options);
      if (method.requestStream) await stream.write(request);
      for await (const _ of stream) break;
    },
  ],
  http: [
    routes,
    async ({ fixture, target, request, library, token }) => {
      const headers = { "user-agent": library, ...(token && { authorization: token }) };
      const options = { method: "POST", headers, body: jsonOf(request) };
      await (await fetch(fixture.url + target, options)).body?.cancel();
    },
  ],
  websocket: [
    routes,
    async ({ fixture, target, request, library, token }) => {
      const headers = { "user-agent": library, ...(token && { authorization: token }) };
      const socket = new WebSocket(fixture.url + target, { headers });
      socket.on("open", () => socket.send(jsonOf(request)));
      await Promise.race([once(socket, "message"), once(socket, "close")]);
      socket.terminate();
    },
  ],
  native: [
    nativeTypes,
    async ({ fixture, target, method, request, library }) => {
      const peer = await RawPeer.connect(fixture.server.nativeUrls[0]);
      const payload = request.requestUnion
        ? rpc.WatchCreateRequest.encode(request.requestUnion.value)
        : method.requestType.encode(request);
      const type = MessageType[target as "MsgSetReq"];
      peer.send(frame(MessageType.MsgHelloReq, field(2, library)), frame(type, payload.finish()));
      await peer.take(2);
      peer.destroy();
    },
  ],
};

function jsonOf(request: object) {
  return JSON.stringify(request, function (this: any, name, value) {
    if (this[name] instanceof Uint8Array) return Buffer.from(this[name]).toString("base64");
    const union = value?.request ?? value?.requestUnion;
    if (union) return { [union.$case]: union.value };
    return typeof value === "bigint" ? String(value) : value;
  });
}

/** Returns the records of each call, which has its own name as the client library. */
async function callAll(protocol: string, hasUsers: boolean, readPrefixes = "") {
  const flags = { "listen-native-urls": "127.0.0.1:0", "audit-read-prefixes": readPrefixes };
  const { fixture, finalRecords, text } = await auditedMember(flags);
  const admin = hasUsers ? await fixture.enable() : fixture.caller();
  const [targets, send] = protocols[protocol]!;
  for (const [at, [target, path = ""]] of targets.entries()) {
    const method = definitions.get(path);
    const { ID: lease } = await admin.lease.leaseGrant({ TTL: 600 }, admin.options);
    const [name, value] = [Buffer.from(`/k/${at}`), Buffer.from(secret)];
    const { campaign } = admin.client(ElectionDefinition);
    const { leader } = await campaign({ name, lease }, admin.options);
    const { key } = leader!;
    const request = method.requestType.fromPartial({
      ...{ key, value, lease, leader, password: secret, hashedPassword: secret, action: 2 },
      name: !path.startsWith("/v3") ? "ann" : keyReads.test(path) ? name : Buffer.from(`new${at}`),
      peerURLs: [hasUsers ? "http://127.0.0.1:1" : `ftp://ann:${secret}@127.0.0.1:1`],
      success: [{ request: { $case: "requestPut", value: { key, value } } }],
      requestUnion: { $case: "createRequest", value: { key } },
    });
    const token = hasUsers && "wrong";
    await send({ fixture, target, method, request, library: target, token }).catch(() => {});
  }
  const records = await finalRecords();
  expect(await text()).not.toMatch(new RegExp(`${secret}|${btoa(secret)}`));
  return targets.map(([target, path = ""]) => ({
    path,
    operation: definitions.get(path).name,
    own: records.filter(({ caller }) => caller?.library === target),
  }));
}

test("the native requests below are all that reach the store", () => {
  const requests = Object.keys(MessageType).filter((name) => name.endsWith("Req"));
  const covered = [...nativeTypes.map(([name]) => name), "MsgHelloReq", "MsgWatchCancelReq"];
  expect(covered.sort()).toEqual(requests.sort());
});

test.each(Object.keys(protocols))(
  "each change and administrative call over %s has exactly one record",
  async (protocol) => {
    for (const { path, operation, own } of await callAll(protocol, false)) {
      const isSilent = queries.test(path) || keyReads.test(path);
      expect.soft(own, path).toMatchObject(isSilent ? [] : [{ operation, caller: { protocol } }]);
    }
  },
);

test.each(Object.keys(protocols))(
  "each read of a chosen prefix over %s is recorded",
  async (protocol) => {
    for (const { path, operation, own } of await callAll(protocol, false, "/k/")) {
      if (!keyReads.test(path) || queries.test(path)) continue;
      expect
        .soft(own[0], path)
        .toMatchObject({ operation, keys: [{ key: expect.stringMatching(/^\/k\//) }] });
    }
  },
);

test.each(Object.keys(protocols))(
  "each refused call over %s has exactly one record",
  async (protocol) => {
    for (const { path, operation, own } of await callAll(protocol, true)) {
      const expected = path.includes(".Health/") ? [] : [{ operation, result: "refused" }];
      expect.soft(own, path).toMatchObject(expected);
    }
  },
);
