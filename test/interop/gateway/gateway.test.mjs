// Compares Portal's JSON gateway with etcd's. Each case is sent to both servers. The status,
// headers and body must be identical, apart from ids, ports and sizes. A last check downloads a
// snapshot through the gateway.
import assert from "node:assert/strict";
import { on, once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { beforeAll, test } from "vitest";
import { WebSocket } from "ws";
import { comparable, sendRequest } from "../../support/etcd/gateway-client.mjs";
import { serverKinds, startServer } from "../fixtures.mjs";
import { cases } from "./gateway-cases.mjs";

/** The endpoints of etcd and Portal, each with the values that were kept from its responses. */
const sides = [];
beforeAll(async () => {
  const servers = await Promise.all(serverKinds.map((kind) => startServer(kind)));
  sides.push(...servers.map(({ endpoint }) => ({ endpoint, saved: {} })));
  return () => Promise.all(servers.map((server) => server.stop()));
});

for (const [index, [path, body, options = {}]] of cases.entries()) {
  const name = `${index} ${options.method ?? "POST"} ${path} ${options.name ?? shorten(body)}`;
  test(name, async () => {
    if (options.pauseMs) await sleep(options.pauseMs);
    const [expected, seen] = await Promise.all(
      sides.map((side) => sendToSide(side, path, body, options)),
    );
    // etcd keeps a watch stream open even when it has no watchers and can receive no more requests.
    // Portal ends it.
    const wanted = options.endsInPortal ? expected.replace("(open)", "(ended)") : expected;
    assert.equal(seen, wanted);
  });
}

test("streams a snapshot as JSON lines that form a complete database file", async () => {
  const { status, text } = await sendRequest(sides[1].endpoint, {
    path: "/v3/maintenance/snapshot",
    body: "{}",
  });
  const parts = text
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line).result);
  const bytes = Buffer.concat(parts.map(({ blob }) => Buffer.from(blob ?? "", "base64")));
  assert.equal(status, 200);
  assert.equal(bytes.readUInt32LE(16), 0xed0cdaed);
  assert.equal((bytes.length - 32) % 4096, 0);
});

const socketKey = btoa("socket");
const create = JSON.stringify({ create_request: { key: socketKey } });
/**
 * The path, the messages to send and the number of messages to expect. etcd never answers a unary call
 * or a malformed first request on a WebSocket, whereas Portal does.
 */
const conversations = [
  ["/v3/watch", [create, create + create, '{"cancel_request":{"watch_id":1}}'], 4],
  ["/v3beta/watch", [create, "{oops", create], 1],
  ["/v3/lease/keepalive", ['{"ID":"77"}', '{"ID":"78"}'], 2],
  ["/v3/nothing", [], 1],
];
for (const [path, sent, count] of conversations) {
  test(`WebSocket ${path} ${sent.join(" ")}`, async () => {
    const [wanted, seen] = await Promise.all(
      sides.map(({ endpoint }) => converse(endpoint + path, sent, count)),
    );
    assert.equal(seen, wanted);
  });
}

async function converse(address, sent, count) {
  const socket = new WebSocket(`ws://${address}`);
  const messages = on(socket, "message", { signal: AbortSignal.timeout(20_000) });
  const lines = [];
  try {
    await once(socket, "open");
    for (const message of sent) socket.send(message);
    for await (const [data, isBinary] of messages) {
      const { result: { header, ...result } = {}, ...rest } = JSON.parse(data);
      // Go's protobuf library varies the spaces in its messages on purpose.
      const line = JSON.stringify([isBinary, result, rest]).replaceAll("\u00a0", " ");
      if (lines.push(line) === count) break;
    }
  } finally {
    socket.terminate();
  }
  return lines.join("\n");
}

async function sendToSide({ endpoint, saved }, path, body, options) {
  const content = typeof body === "function" ? body(saved) : body;
  const text = typeof content === "string" ? content : JSON.stringify(content);
  const headers = { ...options.headers };
  if (options.token) headers[options.token] = saved.token;
  const reply = await sendRequest(endpoint, { ...options, path, body: text, headers });
  if (options.keep) saved[options.keep] = JSON.parse(reply.text)[options.keep];
  return comparable(reply, options);
}

function shorten(body) {
  if (typeof body === "function") return "(built from an earlier response)";
  const text = typeof body === "string" ? body : JSON.stringify(body);
  return text.length > 90 ? `${text.slice(0, 90)}...` : text;
}
