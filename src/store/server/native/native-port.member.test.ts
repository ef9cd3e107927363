// Tests a running member's native port with raw frames over real sockets.

import { readFile } from "node:fs/promises";
import fc from "fast-check";
import { afterAll, beforeAll, expect, test } from "vitest";
import { createLogger, silentLogger } from "../../../base/log/logger.ts";
import { ErrorResponse, GetResponse, MessageType } from "../../../wire/generated/portal.ts";
import type { FlagName } from "../../config/flags/flag-table.ts";
import { buildServerConfig } from "../../config/server-config.ts";
import { type RunningServer, startServer } from "../start-server.ts";
import { type Frame, field, frame, plainGet, plainSet, RawPeer } from "./testing/raw-peer.ts";

let server: RunningServer;
const peers: RawPeer[] = [];

beforeAll(async () => {
  const texts = new Map<FlagName, string>([
    ["data-dir", "unused"],
    ["listen-client-urls", "http://127.0.0.1:0"],
    ["listen-native-urls", "127.0.0.1:0"],
    ["max-request-bytes", "100000"],
  ]);
  const options = { memory: true, embedded: true };
  server = await startServer(buildServerConfig("portal", texts).config, silentLogger, options);
});

afterAll(async () => {
  for (const peer of peers) peer.destroy();
  await server.close();
});

async function connect(): Promise<RawPeer> {
  const peer = await RawPeer.connect(server.nativeUrls[0] as string);
  peers.push(peer);
  return peer;
}

/** Formats frames as "type payload" for comparison. */
const texts = (frames: readonly Frame[]) =>
  frames.map(({ type, payload }) => `${type} ${payload.toString("latin1")}`);

test("answers plain Sets and Gets in order, with only the basic fields", async () => {
  const peer = await connect();
  peer.send(plainGet("k"), plainSet("k", "1"), plainGet("k"), plainSet("k", "2"), plainGet("k"));
  expect(texts(await peer.take(5))).toEqual([
    "3 \n\x01k",
    "1 \n\x01k",
    "3 \n\x01k\x12\x011",
    "1 \n\x01k",
    "3 \n\x01k\x12\x012",
  ]);
});

test("answers thousands of pipelined requests in order, as if each ran alone", async () => {
  const peer = await connect();
  const rounds = 2500;
  const requests = Array.from({ length: rounds }, (_, i) => [
    plainSet("n", String(i)),
    plainGet("n"),
  ]);
  peer.send(...requests.flat());
  const replies = await peer.take(2 * rounds);
  const values = replies
    .filter(({ type }) => type === MessageType.MsgGetRsp)
    .map(({ payload }) => Buffer.from(GetResponse.decode(payload).value).toString());
  expect(values).toEqual(Array.from({ length: rounds }, (_, i) => String(i)));
});

test("answers the pending requests after the client half-closes, and then closes", async () => {
  const peer = await connect();
  peer.send(plainSet("last", "1"), plainGet("last"));
  peer.end();
  expect(texts(await peer.take(3))).toEqual(["1 \n\x04last", "3 \n\x04last\x12\x011"]);
});

test("lets a client that has half-closed read its responses slowly", async () => {
  const peer = await connect();
  const value = Buffer.concat([Buffer.from([0x12, 0xd0, 0x86, 0x03]), Buffer.alloc(50_000, "v")]);
  peer.send(frame(MessageType.MsgSetReq, Buffer.concat([field(1, "long"), value])));
  await peer.take(1);
  peer.pause();
  const count = 400;
  peer.send(...Array.from({ length: count }, () => plainGet("long")));
  peer.end();
  await new Promise((resolve) => setTimeout(resolve, 2_500));
  peer.resume();
  const replies = await peer.take(count);
  expect(replies.filter(({ payload }) => payload.length > 50_000)).toHaveLength(count);
});

test("does not buffer large responses for a client that is not reading", async () => {
  const peer = await connect();
  const value = Buffer.concat([Buffer.from([0x12, 0xd0, 0x86, 0x03]), Buffer.alloc(50_000, "v")]);
  peer.send(frame(MessageType.MsgSetReq, Buffer.concat([field(1, "long"), value])));
  await peer.take(1);
  peer.pause();
  const before = process.memoryUsage().arrayBuffers;
  const count = 4000;
  // The Gets wait behind the Set, and all become ready at once when it completes.
  peer.send(plainSet("first", "1"), ...Array.from({ length: count }, () => plainGet("long")));
  const other = await connect();
  let found = "";
  while (!found.endsWith("1")) {
    other.send(plainGet("first"));
    [found = ""] = texts(await other.take(1));
  }
  expect(process.memoryUsage().arrayBuffers - before).toBeLessThan(64 << 20);
  peer.resume();
  const replies = await peer.take(1 + count);
  expect(replies.filter(({ payload }) => payload.length > 50_000)).toHaveLength(count);
});

test("keeps the order when thousands of invalid requests follow a slow one", async () => {
  const peer = await connect();
  const count = 10_000;
  peer.send(plainSet("k", "1"), ...Array.from({ length: count }, () => plainSet("", "")));
  const replies = await peer.take(1 + count);
  expect(texts(replies.slice(0, 1))).toEqual(["1 \n\x01k"]);
  expect(replies.filter(({ type }) => type === MessageType.MsgErrorRsp)).toHaveLength(count);
});

test("returns an error in place of each invalid request, and keeps serving", async () => {
  const peer = await connect();
  const tooLong = frame(MessageType.MsgSetReq, Buffer.alloc(700_000));
  const large = Buffer.concat([
    field(1, "k"),
    Buffer.from([0x12, 0xa0, 0x8d, 0x06]),
    Buffer.alloc(100_000),
  ]);
  peer.send(
    plainSet("k", "before"),
    frame(77),
    frame(MessageType.MsgSetReq, Buffer.from([1, 2, 3])),
    tooLong,
    plainSet("", "no key"),
    frame(MessageType.MsgSetReq, large),
    frame(MessageType.MsgTxnReq, Buffer.from([0x0a, 0x7f])),
    frame(MessageType.MsgWatchCancelReq, Buffer.from([0x08, 0x05])),
    plainGet("k"),
  );
  const replies = await peer.take(9);
  const errors = replies.slice(1, -1).map(({ type, payload }) => {
    expect(type).toBe(MessageType.MsgErrorRsp);
    const { code, message, requestType } = ErrorResponse.decode(payload);
    return `${requestType}: ${code} ${message}`;
  });
  expect(errors).toEqual([
    "77: 12 portal: unknown message type 77",
    "0: 3 portal: malformed protobuf: field number 0",
    "0: 3 portal: request is too large: 700000 bytes, at most 624288 (see --max-request-bytes)",
    "0: 3 etcdserver: key is not provided",
    "0: 3 etcdserver: request is too large",
    "12: 3 portal: malformed protobuf: field 1 is longer than its message",
    "16: 5 portal: there is no watch 5 on this connection",
  ]);
  expect(texts(replies.slice(-1))).toEqual(["3 \n\x01k\x12\x06before"]);
});

test("docs/reference/native-protocol.md shows the actual bytes on the wire", async () => {
  const page = await readFile(
    new URL("../../../../docs/reference/native-protocol.md", import.meta.url),
    "utf8",
  );
  const lines = [...page.matchAll(/^(to|from) the server +([0-9a-f ]+)$/gm)];
  expect(lines).toHaveLength(4);
  const peer = await connect();
  for (const [, direction, hex = ""] of lines) {
    const bytes = Buffer.from(hex.replaceAll(" ", ""), "hex");
    if (direction === "to") peer.send(bytes);
    else {
      const [{ type, payload }] = (await peer.take(1)) as [Frame];
      expect(frame(type, payload).toString("hex")).toBe(bytes.toString("hex"));
    }
  }
});

test("docs/reference/native-protocol.md lists every message type", async () => {
  const page = await readFile(
    new URL("../../../../docs/reference/native-protocol.md", import.meta.url),
    "utf8",
  );
  for (const [name, type] of Object.entries(MessageType)) {
    if (type < 0 || (name.endsWith("Rsp") && type > 3 && type < 100)) continue;
    expect(page, name).toMatch(new RegExp(`\\b${type} (\\| )?\`${name}\``));
  }
});

test("sends an error and disconnects a client that speaks another protocol", async () => {
  const peer = await connect();
  peer.send(Buffer.from("GET / HTTP/1.1\r\nhost: x\r\n\r\n"));
  const [reply] = await peer.take(1);
  expect(ErrorResponse.decode(reply!.payload).message).toMatch(
    /serves only Portal's native protocol/,
  );
  await peer.closed();
});

test("fails to start on a busy native port only if the port was set explicitly", async () => {
  const taken = (server.nativeUrls[0] as string).replace("tcp://", "");
  const flags = [
    ["data-dir", "unused"],
    ["listen-client-urls", "http://127.0.0.1:0"],
    ["listen-native-urls", taken],
  ] as const;
  const { config } = buildServerConfig("portal", new Map<FlagName, string>(flags));
  const options = { memory: true, embedded: true };
  const asked = startServer(config, silentLogger, options);
  await expect(asked).rejects.toMatchObject({ code: "EADDRINUSE" });
  const lines: string[] = [];
  const write = (line: string) => void lines.push(line);
  const log = createLogger({ level: "warn", format: "json", write, now: () => 0 });
  const usual = { ...config, requiresNativeListener: false };
  const other = await startServer(usual, log, options);
  expect(other.nativeUrls).toEqual([]);
  expect(lines.join("")).toContain(
    "is in use, so the native protocol is not served there; see --listen-native-urls",
  );
  await other.close();
});

test("survives arbitrary payloads and answers a request with an id exactly once", async () => {
  const types = fc.constantFrom(
    ...Object.values(MessageType).filter((type) => type >= 0),
    55,
    1000,
  );
  const payload = fc.oneof(
    fc.uint8Array({ maxLength: 60 }),
    fc
      .tuple(fc.stringMatching(/^[a-c]{1,2}$/), fc.nat(127), fc.nat(127), fc.nat(5))
      .map(([key, tag, value, ttl]) =>
        Buffer.concat([field(1, key), Buffer.from([tag & 0x78, value, 0x08, ttl])]),
      ),
  );
  const bad = fc.array(fc.tuple(types, payload), { minLength: 1, maxLength: 20 });
  await fc.assert(
    fc.asyncProperty(bad, async (sent) => {
      const peer = await connect();
      const id = Buffer.from([0x78, 0x99, 0x01]);
      peer.send(...sent.map(([type, bytes]) => frame(type, bytes)));
      // A final request with an id does not wait for the others, and shows that the server is still
      // reading.
      peer.send(frame(MessageType.MsgGetReq, Buffer.concat([field(1, "a"), id])));
      const isLast = ({ payload }: Frame) => payload.subarray(-3).equals(id);
      await expect
        .poll(() => peer.frames.some(isLast) || peer.isClosed, { interval: 1 })
        .toBe(true);
      expect(peer.frames.filter(isLast)).toHaveLength(1);
      peer.destroy();
    }),
    { numRuns: 150, seed: 5 },
  );
});
