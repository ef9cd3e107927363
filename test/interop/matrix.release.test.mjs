// Tests every pairing of client and server among Portal, @grpc/grpc-js and
// @connectrpc/connect-node. The cases cover the four kinds of method, metadata, errors, deadlines
// and cancellation.

import assert from "node:assert/strict";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { buildProgram } from "./programs/build.mjs";
import { connectNode, grpcJs, portal } from "./programs/matrix-peers.mjs";

const libraries = ["portal", "grpc-js", "connect-node"];
const payload = (size) => ({ body: new Uint8Array(size) });
const sizes = [31_415, 9, 2_653, 58_979];
const codes = { canceled: 1, deadlineExceeded: 4, notFound: 5 };

async function failure(promise) {
  try {
    await promise;
  } catch (error) {
    return error;
  }
  return assert.fail("the call did not fail");
}

const cases = {
  async unary(client) {
    const { response } = await client.unary({ responseSize: 314_159, payload: payload(271_828) });
    assert.equal(response.payload.body.length, 314_159);
  },
  async "empty messages"(client) {
    const { response } = await client.unary({});
    assert.equal(response.payload?.body.length ?? 0, 0);
  },
  async "client stream"(client) {
    const response = await client.clientStream(sizes.map((size) => ({ payload: payload(size) })));
    assert.equal(response.aggregatedPayloadSize, 93_056);
  },
  async "server stream"(client) {
    const seen = [];
    const request = { responseParameters: sizes.map((size) => ({ size })) };
    for await (const reply of client.serverStream(request)) seen.push(reply.payload.body.length);
    assert.deepEqual(seen, sizes);
  },
  async "bidi stream, in turn"(client) {
    let next = () => {};
    const requests = (async function* () {
      for (const size of sizes) {
        const answered = new Promise((resolve) => {
          next = resolve;
        });
        yield { responseParameters: [{ size }], payload: payload(size) };
        await answered;
      }
    })();
    const seen = [];
    for await (const reply of client.bidi(requests)) {
      seen.push(reply.payload.body.length);
      next();
    }
    assert.deepEqual(seen, sizes);
  },
  async metadata(client) {
    const trailing = new Uint8Array([0xab, 0, 0xff, 0x2c]);
    const { seen } = await client.unary({}, { initial: "one, two", trailing });
    assert.equal(seen.initial, "one, two");
    assert.deepEqual([...(seen.trailing ?? [])], [...trailing]);
  },
  async error(client) {
    // The message has no colon, because connect-node escapes colons and grpc-js does not unescape
    // them.
    const message = "not here 100% ☃\t\r\n";
    const responseStatus = { code: codes.notFound, message };
    const error = await failure(client.unary({ responseStatus }));
    assert.deepEqual([error.code, error.message], [codes.notFound, message]);
  },
  async deadline(client) {
    const request = { responseParameters: [{ size: 1, intervalUs: 400_000 }] };
    const replies = client.serverStream(request, { timeoutMs: 80 });
    const error = await failure(replies[Symbol.asyncIterator]().next());
    assert.equal(error.code, codes.deadlineExceeded);
  },
  async cancel(client, server) {
    const before = server.cancelled();
    const abort = new AbortController();
    const request = {
      responseParameters: [{ size: 1 }, ...new Array(9).fill({ size: 1, intervalUs: 100_000 })],
    };
    const replies = client.serverStream(request, { signal: abort.signal })[Symbol.asyncIterator]();
    await replies.next();
    abort.abort();
    assert.equal((await failure(replies.next())).code, codes.canceled);
    await expect
      .poll(() => server.cancelled(), { message: "the cancellations that the handler observed" })
      .toBe(before + 1);
  },
};

let peers;

beforeAll(async () => {
  const build = join(buildProgram("grpc-test-server"), "../../../..");
  peers = { portal: await portal(build), "grpc-js": grpcJs(), "connect-node": connectNode() };
});

describe.each(libraries)("the server of %s", (serverName) => {
  let server;
  beforeAll(async () => {
    server = await peers[serverName].startServer();
  });
  afterAll(() => server?.close());

  describe.each(libraries)("with the client of %s", (clientName) => {
    let client;
    beforeAll(() => {
      client = peers[clientName].openClient(server.port);
    });
    afterAll(() => client?.close());

    test.each(Object.keys(cases))("%s", (name) => cases[name](client, server));
  });
});
