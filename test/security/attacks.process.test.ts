// Sends hostile traffic to a running server without credentials. In each case other clients must
// still be served, the process must survive and its memory must stay bounded. SECURITY.md lists the
// attacks. Attacks with HTTP/2 frames and headers are in src/rpc/http2/attacks.test.ts.
import { constants, gzipSync } from "node:zlib";
import { afterAll, beforeAll, expect, test } from "vitest";
import { patienceMs } from "../../src/base/testing/patience.ts";
import { connect } from "../support/etcd-client.mjs";
import { isLong, isShort } from "../support/length.ts";
import { type Server, startPortal } from "../support/servers.mjs";
import { Bystander, residentMegabytes } from "./bystander.ts";
import { bytesField, callWithBytes, framed, openSocket, varint } from "./raw-client.ts";

/** Longest time that a legitimate client may have to wait for the server. */
const maxWaitMs = 5_000;
const maxGrowthMegabytes = 250;
const rounds = isLong ? 5 : 1;
const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

let server: Server;
beforeAll(async () => {
  server = await startPortal({ args: ["--log-level=error"] });
});
afterAll(() => server.stop());

/**
 * The server closes unfinished requests only after a minute, which passes while the other tests
 * run. These have a server of their own, so that no attack can make it close them sooner.
 */
let unfinished: ReturnType<typeof openSocket>[];
beforeAll(async () => {
  if (isShort) return;
  const quiet = await startPortal();
  const beginnings = ["GET /health HTTP/1.1\r\nx-a: ", "", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"];
  unfinished = beginnings.map((text) => {
    const connection = openSocket(quiet.port);
    connection.socket.write(text);
    return connection;
  });
  return () => quiet.stop();
});

/**
 * Runs the attack beside a legitimate client, checks that client's latency and the server's memory,
 * and resolves to the attack's result.
 */
async function withBystander<Result>(attack: () => Promise<Result>): Promise<Result> {
  const bystander = new Bystander(server);
  const memoryBefore = residentMegabytes(server.pid);
  const result = await attack();
  await sleep(50);
  await bystander.stop();
  expect(bystander.calls).toBeGreaterThan(0);
  expect(bystander.slowestMs).toBeLessThan(maxWaitMs);
  expect(residentMegabytes(server.pid) - memoryBefore).toBeLessThan(maxGrowthMegabytes);
  return result;
}

/**
 * Returns only the HTTP status, because the body may be an endless stream. Returns undefined if the
 * request fails or times out.
 */
async function postJson(path: string, body: string | Buffer<ArrayBuffer>) {
  const isStream = path === "/v3/watch" || path === "/v3/lease/keepalive";
  const signal = AbortSignal.timeout(isStream ? 300 : patienceMs);
  const url = `http://${server.endpoint}${path}`;
  try {
    const response = await fetch(url, { method: "POST", body, signal });
    await response.body?.cancel();
    return response.status;
  } catch {
    return undefined;
  }
}

test("slow HTTP/1.1 headers, slow bodies and idle connections do not block other clients", async () => {
  await withBystander(async () => {
    const begun = [
      "GET /health HTTP/1.1\r\nhost: a\r\nx-a: ",
      "POST /v3/kv/range HTTP/1.1\r\nhost: a\r\ncontent-length: 4000000\r\n\r\n{",
      "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
      "P",
      "",
    ];
    const sockets = Array.from({ length: 500 }, (_, i) => ({
      ...openSocket(server.port),
      text: begun[i % begun.length] as string,
    }));
    for (const { socket, text } of sockets) socket.write(text);
    for (let round = 0; round < 10; round++) {
      await sleep(100);
      for (const { socket } of sockets) if (!socket.destroyed) socket.write("a");
    }
    for (const { socket } of sockets) socket.destroy();
  });
});

test("oversized headers are rejected", async () => {
  await withBystander(async () => {
    const long = openSocket(server.port);
    long.socket.write(`GET /health HTTP/1.1\r\nhost: a\r\nx-a: ${"a".repeat(2_000_000)}\r\n\r\n`);
    await long.closed;
    expect(long.received()).toMatch(/^(HTTP\/1\.1 431 |$)/);
    const headers = { "x-a": "a".repeat(1_200_000) };
    const answer = await callWithBytes(
      `http://${server.endpoint}`,
      "/etcdserverpb.KV/Range",
      framed(Buffer.of()),
      headers,
    );
    expect(answer).toMatchObject({ status: "8", message: expect.stringContaining("headers") });
  });
});

test("a gzip bomb is rejected", async () => {
  // Run-length encoding compresses zeros just as well, in less time.
  const bomb = gzipSync(Buffer.alloc(256 * 1024 * 1024), { strategy: constants.Z_RLE });
  await withBystander(async () => {
    const answers = await Promise.all(
      Array.from({ length: 16 }, () =>
        callWithBytes(`http://${server.endpoint}`, "/etcdserverpb.KV/Put", framed(bomb, true), {
          "grpc-encoding": "gzip",
        }),
      ),
    );
    for (const { status } of answers) expect(status).toBe("8");
  });
});

test("a message that declares a length of 4 GiB is rejected without waiting for its body", async () => {
  await withBystander(async () => {
    const prefix = Buffer.of(0, 0xff, 0xff, 0xff, 0xff, 1, 2, 3);
    const answers = await Promise.all(
      Array.from({ length: 50 }, () =>
        callWithBytes(`http://${server.endpoint}`, "/etcdserverpb.KV/Put", prefix),
      ),
    );
    for (const { status } of answers) expect(status).toBe("8");
  });
});

/** Encodes a transaction that is nested `depth` levels deep. */
function nested(depth: number): Buffer {
  const heads: Buffer[] = [];
  let length = 0;
  // Build from the inside out. Each level is a request_txn (field 4) inside a success (field 2).
  for (let level = 0; level < depth; level++) {
    for (const field of [4, 2]) {
      const head = Buffer.concat([varint(field * 8 + 2), varint(length)]);
      heads.push(head);
      length += head.length;
    }
  }
  return Buffer.concat(heads.reverse());
}

test("excessively nested transactions fail with an error at any depth", async () => {
  await withBystander(async () => {
    for (const depth of [100, 127, 129, 1_000, 3_000, 5_000, 20_000, 150_000]) {
      const body = framed(nested(depth));
      const { status } = await callWithBytes(
        `http://${server.endpoint}`,
        "/etcdserverpb.KV/Txn",
        body,
      );
      expect(status, `${depth} deep`).toMatch(depth < 128 ? /^\d+$/ : /^(3|13)$/);
    }
  });
});

test("validating a transaction with very many nested operations does not block other clients", async () => {
  // A long chain with wide subtrees at its end, so that every level has to check all nested writes.
  const put = (key: number) => bytesField(2, bytesField(1, Buffer.from(`k${key}`)));
  // Field 2 is TxnRequest.success, and field 4 is RequestOp.request_txn.
  const nestedTxn = (txn: Buffer) => bytesField(2, bytesField(4, txn));
  let keys = 0;
  const subtree = (width: number): Buffer =>
    width < 2
      ? Buffer.of()
      : Buffer.concat(
          Array.from({ length: Math.floor(width / 2) }, () => [
            bytesField(2, put(keys++)),
            nestedTxn(subtree(0)),
          ])
            .flat()
            .slice(0, width),
        );
  const chain = (depth: number, end: () => Buffer): Buffer =>
    depth === 0 ? end() : nestedTxn(chain(depth - 1, end));
  const wide = (count: number, each: () => Buffer) =>
    Buffer.concat(Array.from({ length: count }, () => nestedTxn(each())));
  const body = chain(40, () => wide(40, () => wide(24, () => subtree(24))));
  await withBystander(async () => {
    for (let i = 0; i < rounds; i++) {
      const url = `http://${server.endpoint}`;
      const answer = await callWithBytes(url, "/etcdserverpb.KV/Txn", framed(body));
      expect(answer.status, answer.message).toBe("0");
    }
  });
});

test("a range with a very long range end does not block other clients", async () => {
  const client = connect(server.endpoint);
  await withBystander(async () => {
    const end = Buffer.alloc(1_400_000, 0xff);
    for (let i = 0; i < 4 * rounds; i++) {
      await client.call("range", { key: Buffer.of(0), rangeEnd: end, limit: 1 });
    }
  });
  client.close();
});

test("the gateway survives bodies that are too deep, too large or not JSON", async () => {
  await withBystander(async () => {
    const deep = 400_000;
    const bodies = [
      "[".repeat(deep),
      `{"key":${"[".repeat(deep)}`,
      '{"a":'.repeat(deep),
      `{"success":[{"request_txn":`.repeat(100_000),
      `{"key":${"9".repeat(1_000_000)}}`,
      `{"limit":"${"9".repeat(1_000_000)}"}`,
      `{"key":"${"\\u0000".repeat(500_000)}"}`,
      `{"key":"${"=".repeat(1_000_000)}"}`,
      `{"key":"YQ==",${'"x":1,'.repeat(200_000)}"y":1}`,
      "\u0000",
      "nul",
      '"',
    ];
    const paths = ["/v3/kv/range", "/v3/kv/txn", "/v3/watch", "/v3/lease/keepalive"];
    for (const path of isLong ? paths : paths.slice(0, 3)) {
      for (const body of bodies) {
        const status = await postJson(path, body);
        expect([200, 400, 413, 429, 500, undefined], `${path} ${body.slice(0, 20)}`).toContain(
          status,
        );
      }
    }
    // The server may close the connection during the upload, in which case the 413 is lost.
    expect([413, undefined]).toContain(await postJson("/v3/kv/put", Buffer.alloc(5 << 20, " ")));
  });
});

test("many large unfinished bodies use a bounded amount of memory", async () => {
  await withBystander(async () => {
    const head = "POST /v3/kv/range HTTP/1.1\r\nhost: a\r\ncontent-length: 2000000\r\n\r\n";
    const most = Buffer.alloc(1_900_000, " ");
    const sockets = Array.from({ length: 250 }, () => openSocket(server.port));
    for (const { socket } of sockets) {
      socket.write(head);
      socket.write(most);
    }
    await sleep(2_000);
    const isRefused = () => sockets.some(({ received }) => received().startsWith("HTTP/1.1 503"));
    await expect.poll(isRefused).toBe(true);
    for (const { socket } of sockets) socket.destroy();
  });
  expect(await postJson("/v3/kv/range", '{"key":"YQ=="}')).toBe(200);
});

test("a flood of watches does not block other clients", async () => {
  const client = connect(server.endpoint);
  await withBystander(async () => {
    const streams = Array.from({ length: 10 }, () => client.open("watch"));
    for (let i = 0; i < 5_000; i++) {
      const key = Buffer.from(`flood/${i}`);
      for (const stream of streams) {
        stream.send({ requestUnion: { $case: "createRequest", value: { key } } });
      }
    }
    await sleep(2_000);
    for (const stream of streams) stream.cancel();
  });
  client.close();
});

test("a flood of lease grants does not block other clients", async () => {
  const client = connect(server.endpoint);
  await withBystander(async () => {
    for (let round = 0; round < rounds; round++) {
      const grants = Array.from({ length: 1_000 }, () =>
        client.call("leaseGrant", { TTL: 60 }).catch(() => undefined),
      );
      await Promise.all(grants);
    }
  });
  client.close();
});

test.skipIf(isShort)("connections that never finish a request are eventually closed", async () => {
  await Promise.all(unfinished.map(({ closed }) => closed));
});
