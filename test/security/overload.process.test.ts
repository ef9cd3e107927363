// Overloads a real member with watchers, large ranges (read or never read) and a flood of puts.
// Other clients must still be served, memory must stay bounded, and each rejection must name the
// limit that was reached.
import http2 from "node:http2";
import net from "node:net";
import { afterEach, expect, test } from "vitest";
import { connect, type EtcdClient } from "../support/etcd-client.mjs";
import { isLong } from "../support/length.ts";
import { type Server, startPortal } from "../support/servers.mjs";
import { Bystander, residentMegabytes } from "./bystander.ts";
import { bytesField, framed } from "./raw-client.ts";

/** Longest time that a legitimate client may have to wait for the server. */
const maxWaitMs = 5_000;
const rangeReplyMegabytes = 3;

let server: Server | undefined;
const sessions: http2.ClientHttp2Session[] = [];

afterEach(async () => {
  for (const session of sessions.splice(0)) session.destroy();
  await server?.stop();
});

/** Opens a session from a different loopback address, so that the server sees a separate client. */
function connectFrom(host = "127.0.0.2"): http2.ClientHttp2Session {
  const [address = "", port] = (server as Server).endpoint.split(":");
  const session = http2.connect(`http://${(server as Server).endpoint}`, {
    createConnection: () => net.connect({ host: address, port: Number(port), localAddress: host }),
    settings: { initialWindowSize: 65_535 },
  });
  session.on("error", () => {});
  session.setMaxListeners(0);
  sessions.push(session);
  return session;
}

function call(session: http2.ClientHttp2Session, path: string, message: Uint8Array) {
  const headers = { ":method": "POST", ":path": path, "content-type": "application/grpc" };
  const stream = session.request({ ...headers, te: "trailers" });
  stream.on("error", () => {});
  stream.write(framed(message));
  return stream;
}

interface CallResult {
  readonly status: string;
  readonly message: string;
  readonly bytes: number;
}

/** Reads a stream to its end, and resolves to its status and the number of bytes received. */
function readToEnd(stream: http2.ClientHttp2Stream): Promise<CallResult> {
  let bytes = 0;
  let [status, message] = ["", ""];
  const note = (fields: Record<string, unknown>): void => {
    if (fields["grpc-status"] === undefined) return;
    status = String(fields["grpc-status"]);
    message = decodeURIComponent(String(fields["grpc-message"] ?? ""));
  };
  stream.on("response", note);
  stream.on("trailers", note);
  stream.on("data", (chunk: Buffer) => {
    bytes += chunk.length;
  });
  return new Promise((resolve) => {
    stream.on("close", () => resolve({ status, message, bytes }));
  });
}

async function fill(client: EtcdClient): Promise<void> {
  const value = Buffer.alloc(4096, 1);
  for (let at = 0; at < rangeReplyMegabytes * 256; at += 64) {
    const keys = Array.from({ length: 64 }, (_, i) => `big/${String(at + i).padStart(6, "0")}`);
    await Promise.all(keys.map((key) => client.call("put", { key: Buffer.from(key), value })));
  }
}

const bigRange = Buffer.concat([
  bytesField(1, Buffer.from("big/")),
  bytesField(2, Buffer.from("big0")),
]);

test("a thousand unread large ranges use bounded memory and do not block other readers", async () => {
  server = await startPortal({ args: ["--limit-range-bytes=67108864"] });
  const client = connect(server.endpoint);
  await fill(client);
  const before = residentMegabytes(server.pid);
  const bystander = new Bystander(server);
  const unread = connectFrom();
  // The responses would total 3 GB.
  const held = Array.from({ length: 1000 }, () =>
    call(unread, "/etcdserverpb.KV/Range", bigRange).end(),
  );
  const refused = held.slice(-1)[0] as http2.ClientHttp2Stream;
  await new Promise((resolve) => refused.once("response", resolve));
  const { pid } = server;
  let peak = 0;
  const watch = setInterval(() => {
    peak = Math.max(peak, residentMegabytes(pid));
  }, 20);
  const reader = connectFrom("127.0.0.3");
  const results = await Promise.all(
    Array.from({ length: 10 }, () =>
      readToEnd(call(reader, "/etcdserverpb.KV/Range", bigRange).end()),
    ),
  );
  for (const { status, bytes } of results) {
    expect(status).toBe("0");
    expect(bytes).toBeGreaterThan(rangeReplyMegabytes * 1024 * 1024);
  }
  // A further range from the same client is rejected.
  const more = await readToEnd(call(unread, "/etcdserverpb.KV/Range", bigRange).end());
  expect(more.status).toBe("8");
  expect(more.message).toMatch(/long ranges in flight \(see --limit-client-ranges\)/);
  clearInterval(watch);
  await bystander.stop();
  expect(bystander.slowestMs).toBeLessThan(maxWaitMs);
  expect(peak - before).toBeLessThan(500);
  unread.destroy();
  await expect
    .poll(
      async () => (await readToEnd(call(reader, "/etcdserverpb.KV/Range", bigRange).end())).status,
    )
    .toBe("0");
  client.close();
});

test("a client can have ten thousand watchers, and the next one is rejected", async () => {
  server = await startPortal({ args: ["--limit-client-watchers=10000"] });
  const client = connect(server.endpoint);
  const before = residentMegabytes(server.pid);
  const bystander = new Bystander(server);
  const stream = call(connectFrom(), "/etcdserverpb.Watch/Watch", watchKey(0));
  let text = "";
  stream.on("data", (chunk: Buffer) => {
    text = (text + chunk.toString("latin1")).slice(-100_000);
  });
  for (let i = 1; i < 10_001; i += 1) stream.write(framed(watchKey(i)));
  await expect.poll(() => text).toContain("(see --limit-client-watchers)");
  expect(text).toContain("this client has 10000 watchers");
  // The existing watchers still receive events.
  const key = Buffer.from("watched/77");
  await client.call("put", { key, value: Buffer.from("an event") });
  await expect.poll(() => text).toContain("an event");
  await bystander.stop();
  expect(bystander.slowestMs).toBeLessThan(maxWaitMs);
  expect(residentMegabytes(server.pid) - before).toBeLessThan(250);
  client.close();
});

function watchKey(number: number): Buffer {
  return bytesField(1, bytesField(1, Buffer.from(`watched/${number}`)));
}

test("a flooding client's excess calls are rejected while other clients are served", async () => {
  server = await startPortal({ args: ["--limit-client-calls=500"] });
  const before = residentMegabytes(server.pid);
  const bystander = new Bystander(server);
  const put = Buffer.concat([
    bytesField(1, Buffer.from("flood")),
    bytesField(2, Buffer.alloc(1000, 1)),
  ]);
  const flooders = [connectFrom(), connectFrom(), connectFrom()];
  const counts = { served: 0, refused: 0 };
  const isEnough = () => !isLong && counts.served > 500 && counts.refused > 100;
  for (let round = 0; round < 5 && !isEnough(); round += 1) {
    const results = await Promise.all(
      flooders.flatMap((session) =>
        Array.from({ length: 1000 }, () =>
          readToEnd(call(session, "/etcdserverpb.KV/Put", put).end()),
        ),
      ),
    );
    for (const { status, message } of results) {
      if (status === "0") counts.served += 1;
      else if (message.endsWith("calls in flight (see --limit-client-calls)")) counts.refused += 1;
      else throw new Error(`unexpected response: ${status} ${message}`);
    }
  }
  await bystander.stop();
  expect(counts.served).toBeGreaterThan(500);
  expect(counts.refused).toBeGreaterThan(100);
  expect(bystander.slowestMs).toBeLessThan(maxWaitMs);
  expect(residentMegabytes(server.pid) - before).toBeLessThan(250);
});
