// Sends a member every request that it has a handler for, with and without credentials. The gRPC
// methods, gateway routes and WebSockets come from the table of RPC methods, and the native messages from the
// protocol's definition, so a new one is probed without a change here.
import { once } from "node:events";
import { connect as connectHttp2 } from "node:http2";
import { connect as connectTcp } from "node:net";
import { setImmediate as nextTurn } from "node:timers/promises";
import { WebSocket } from "ws";
import { listenForAbort } from "../../dist/src/base/async/abort.js";
import { Status } from "../../dist/src/base/status.js";
import { profileEndpoints } from "../../dist/src/store/api/http/profile-endpoints.js";
import { rpcMethods } from "../../dist/src/store/api/rpc-methods.js";
import { ElectionDefinition } from "../../dist/src/wire/generated/election.js";
import { HealthDefinition } from "../../dist/src/wire/generated/health.js";
import { LockDefinition } from "../../dist/src/wire/generated/lock.js";
import * as native from "../../dist/src/wire/generated/portal.js";
import * as rpc from "../../dist/src/wire/generated/rpc.js";

export const secretKey = Buffer.from("secret");
/** The outcome of a request that was refused as unavailable or got no reply. */
export const withheld = "withheld";

const requestTypes = new Map(
  [...Object.values(rpc), LockDefinition, ElectionDefinition, HealthDefinition]
    .filter((service) => service?.methods !== undefined)
    .flatMap(({ fullName, methods }) =>
      Object.values(methods).map(({ name, requestType }) => [`/${fullName}/${name}`, requestType]),
    ),
);
const healthPaths = ["/livez", "/health?serializable=true", "/readyz", "/health", "/metrics"];
const adminPaths = [
  "/version",
  "/debug/vars",
  "/config/local/log",
  "/metrics/history",
  "/added/later",
  ...[...profileEndpoints().keys()].map((path) => `${path}?seconds=1`),
];

/**
 * Resolves to the outcome of each request by its name: `withheld`, a gRPC status or an HTTP status.
 * `tokens` lists the credentials to try, where undefined is none. A request without a reply after
 * `silenceMs` counts as withheld.
 */
export async function probeMember(member, tokens, silenceMs) {
  const probes = [];
  const session = connectHttp2(`http://${member.endpoint}`).on("error", () => {});
  const stop = new AbortController();
  const http = (url, init) =>
    fetch(url, { ...init, signal: stop.signal }).then(
      ({ status }) => (status === 503 ? withheld : `HTTP ${status}`),
      (error) => `no reply: ${error.cause?.code}`,
    );
  for (const token of tokens) {
    const add = (name, outcome) => probes.push([`${name}${token ? " with a token" : ""}`, outcome]);
    const headers = token ? { authorization: token } : {};
    const post = { method: "POST", headers, body: jsonRequest };
    for (const [path, { gateway }] of rpcMethods) {
      add(`grpc ${path}`, callGrpc(session, path, headers));
      for (const route of gateway) {
        add(`gateway ${route}`, http(`http://${member.endpoint}${route}`, post));
        add(`websocket ${route}`, openWebSocket(member.endpoint + route, headers, stop.signal));
      }
    }
    for (const path of [...healthPaths, ...adminPaths])
      add(`client ${path}`, http(`http://${member.endpoint}${path}`, { headers }));
    for (const path of healthPaths) add(`metrics ${path}`, http(member.metricsUrl + path));
    add("peer /members/promote", http(`${member.peerUrl}/members/promote/1`, post));
    if (member.nativePort === undefined) continue;
    for (const [name, type] of Object.entries(native.MessageType)) {
      if (name.endsWith("Req"))
        add(`native ${name}`, callNative(member.nativePort, type, token, stop.signal));
    }
  }
  let timer;
  const silence = new Promise((resolve) => {
    timer = setTimeout(resolve, silenceMs, withheld);
  });
  try {
    const settle = async ([name, outcome]) => [name, await Promise.race([outcome, silence])];
    return Object.fromEntries(await Promise.all(probes.map(settle)));
  } finally {
    clearTimeout(timer);
    stop.abort();
    // The last outcome can arrive inside a callback of the session, where Node 20 must not destroy it.
    await nextTurn();
    session.destroy();
  }
}

const key = secretKey.toString("base64");
const jsonRequest = JSON.stringify({ key, serializable: true, create_request: { key } });

/** Sends the call without waiting for the server's SETTINGS, so that it reaches the member. */
function callGrpc(session, path, metadata) {
  const type = requestTypes.get(path);
  const requestUnion = { $case: "createRequest", value: { key: secretKey } };
  const message = type
    .encode(type.fromPartial({ key: secretKey, serializable: true, requestUnion }))
    .finish();
  const headers = { ":method": "POST", ":path": path, "content-type": "application/grpc" };
  const stream = session.request({ ...headers, te: "trailers", ...metadata });
  stream.end(Buffer.concat([Buffer.from([0, 0, 0, 0, message.length]), message]));
  return new Promise((resolve) => {
    const onStatus = ({ "grpc-status": status }) =>
      status && resolve(Number(status) === Status.UNAVAILABLE ? withheld : `status ${status}`);
    stream.on("response", onStatus).on("trailers", onStatus);
    stream.on("data", () => resolve("message"));
    stream.on("error", () => resolve(`reset ${stream.rstCode}`));
  });
}

/** The handshake is enough, because an open socket is already connected to a service. */
function openWebSocket(address, headers, signal) {
  const socket = new WebSocket(`ws://${address}`, { headers });
  listenForAbort(signal, () => socket.terminate());
  return new Promise((resolve) => {
    socket.on("open", () => resolve("HTTP 101"));
    socket.on("error", (error) => resolve(`no reply: ${error.code}`));
    socket.on("unexpected-response", (_, { statusCode }) =>
      resolve(statusCode === 503 ? withheld : `HTTP ${statusCode}`),
    );
  });
}

async function callNative(port, type, token, signal) {
  const frame = (frameType, payload) =>
    Buffer.concat([Buffer.from([0, 0, 0, frameType, 0, 0, 0, payload.length]), payload]);
  const socket = connectTcp({ host: "127.0.0.1", port, signal }).on("error", () => {});
  const exchange = async (request) => {
    socket.write(request);
    const [reply] = await once(socket, "data");
    if (reply.readUInt32BE(0) !== native.MessageType.MsgErrorRsp) return "message";
    const { code } = native.ErrorResponse.decode(reply.subarray(8));
    return code === Status.UNAVAILABLE ? withheld : `status ${code}`;
  };
  const encode = (codec, fields) => codec.encode(codec.fromPartial(fields)).finish();
  if (token)
    await exchange(frame(native.MessageType.MsgAuthReq, encode(native.AuthRequest, { token })));
  const hasKey = /Set|Get|Delete|Range|WatchCreate/.test(
    Object.keys(native.MessageType).find((name) => native.MessageType[name] === type),
  );
  const fields = hasKey ? { key: secretKey, serializable: true } : {};
  return exchange(frame(type, encode(native.GetRequest, fields)));
}
