// Slow clients must not occupy an instance, and streams must not wait.

import { once } from "node:events";
import type { RequestListener, ServerResponse } from "node:http";
import { buffer, text } from "node:stream/consumers";
import { describe, expect, test, vi } from "vitest";
import {
  allWays,
  Forwarding,
  head,
  readUntil,
  siteWays,
} from "../../../../test/support/forwarding.ts";
import { patience } from "../../../base/testing/patience.ts";
import { Spool, SpoolSpace } from "./spool.ts";

/** Larger than the socket buffers on the way. */
const large = Buffer.alloc(24 << 20, "0123456");

/** A serial instance closes each connection, as a server does that handles one request at a time. */
async function open(
  way: (typeof allWays)[number],
  isSerial: boolean,
  listener: RequestListener,
  site = {},
) {
  const door = await Forwarding.open(way, site);
  const instance = await door.add("a", (sent, reply) => {
    if (isSerial) reply.setHeader("Connection", "close");
    if (sent.url === "/ping") reply.end();
    else listener(sent, reply);
  });
  let connections = 0;
  instance.server.on("connection", () => connections++);
  /** A round trip, after which the forwarder has seen what was sent before it. */
  const ping = () => door.ask({ path: "/ping" });
  await ping();
  return { door, instance, ping, connections: () => connections };
}

const echo: RequestListener = (sent, reply) => sent.pipe(reply);

const framing: RequestListener = async (sent, reply) =>
  reply.end(`${sent.headers["content-length"] ?? "chunked"} ${await text(sent)};`);
const chunkedPost = head("POST /", "Transfer-Encoding: chunked");

describe.each(siteWays)("a request's body through a %s", (way) => {
  test.each([
    ["Content-Length: 4", "ab", "cd"],
    ["Transfer-Encoding: chunked", "2\r\nab\r\n", "2\r\ncd\r\n0\r\n\r\n"],
  ])("with streamRequests: false, the instance waits for all of it: %s", async (...parts) => {
    const { door, ping, connections } = await open(
      way,
      true,
      async (sent, reply) => reply.end(await text(sent)),
      { streamRequests: false },
    );
    const [field, first, last] = parts;
    door.raw("");
    const client = door.raw(head("POST /", field) + first);
    await ping();
    door.clock.advance(50_000);
    await ping();
    expect(connections()).toBe(3);
    client.write(last);
    await readUntil(client, /abcd$/);
  });

  test("with streamRequests: false, a stalled one never reaches the instance", async () => {
    const { door, connections } = await open(way, true, echo, { streamRequests: false });
    await door.passUntil(text(door.raw(`${head("POST /", "Content-Length: 4")}ab`)));
    expect(connections()).toBe(1);
  });

  test("a chunked one arrives with its length, whatever the instance has answered before", async () => {
    const door = await Forwarding.open(way);
    await door.add("a", framing);
    const post = () =>
      door.ask({ method: "POST", headers: { "transfer-encoding": "chunked" } }, "abc");
    expect([await post(), await post()]).toEqual(["3 abc;", "3 abc;"]);
  });

  test.each([
    [10, "10"],
    [16, "chunked"],
  ])("after %i chunks, two seconds apart, it arrives with the length %s", async (count, length) => {
    const { door, ping } = await open(way, false, framing);
    const client = door.raw(chunkedPost);
    for (let at = 0; at < count; at++) {
      client.write("1\r\nx\r\n");
      await ping();
      door.clock.advance(2_000);
    }
    client.write("0\r\n\r\n");
    expect(await readUntil(client, /;$/)).toContain(`\n${length} ${"x".repeat(count)};`);
  });

  test.each([
    [3_000, `${chunkedPost}3\r\none\r\n`],
    [60_000, `${head("POST /", "Content-Length: 9")}one`],
  ])("after a pause of %i ms, it continues as a stream: %j", async (pauseMs, start) => {
    const { door, ping, instance } = await open(way, !start.includes("chunked"), echo);
    const methods: unknown[] = [];
    instance.server.on("request", ({ method }) => methods.push(method));
    const client = door.raw(start);
    await ping();
    door.clock.advance(pauseMs);
    await ping();
    expect(methods).toEqual(["GET", "GET"]);
    door.clock.advance(500);
    expect(await readUntil(client, /one\r\n/)).toContain(" 200 ");
  });
});

describe.each(allWays)("through a %s", (way) => {
  test("a chunked body that exceeds the buffer streams on", async () => {
    const { door } = await open(way, true, async (sent, reply) => {
      const body = await buffer(sent);
      reply.end(String(body.equals(Buffer.concat([large, large, large]))));
    });
    const sent = door.begin({ method: "POST" });
    for (let count = 0; count < 3; count++) sent.write(large);
    expect(await text((await once(sent.end(), "response"))[0])).toBe("true");
  });

  test("a stream flows in both directions at once", async () => {
    const { door } = await open(way, false, echo, { streamRequests: true });
    const sent = door.begin({ method: "POST" });
    sent.write("one");
    const [reply] = await once(sent, "response");
    expect(String(await once(reply, "data"))).toBe("one");
    sent.end("two");
    expect(await text(reply)).toBe("two");
  });

  test("a large body passes in both directions unchanged", async () => {
    const { door } = await open(way, false, echo);
    expect((await buffer(await door.start({ method: "PUT" }, large))).equals(large)).toBe(true);
  });

  test.each([true, false])("Expect gets exactly one 100 (streamed: %s)", async (streamRequests) => {
    const { door } = await open(way, false, echo, { streamRequests });
    const client = door.raw(head("PUT /", "Content-Length: 2", "Expect: 100-continue"));
    expect(await readUntil(client, /\r\n\r\n/)).toBe("HTTP/1.1 100 Continue\r\n\r\n");
    client.write("ok");
    expect(await readUntil(client, /\nok/)).toMatch(/^HTTP\/1.1 200 /);
  });

  test("an instance can refuse a body before the client sends it", async () => {
    const { door, instance } = await open(way, false, echo, { streamRequests: true });
    instance.server.on("checkContinue", (_, reply) => reply.writeHead(413).end());
    const client = door.raw(head("PUT /", "Content-Length: 2", "Expect: 100-continue"));
    expect(await text(client)).toMatch(/^HTTP\/1.1 413 /);
  });

  test.each([true, false])("a slow reader frees its instance (serial: %s)", async (isSerial) => {
    let isSent = false;
    const { door, instance } = await open(way, isSerial, (_, reply) =>
      reply.end(large, () => {
        isSent = true;
      }),
    );
    const reply = await door.start();
    const sent = vi.waitUntil(() => isSent, patience);
    await (isSerial ? sent : door.passUntil(sent));
    instance.set("draining");
    await door.drained();
    expect((await buffer(reply)).equals(large)).toBe(true);
  });

  test("a client that never reads its buffered response is closed", async () => {
    const { door, instance } = await open(way, true, (_, reply) => reply.end(large));
    const reply = await door.start();
    instance.set("draining");
    await door.drained();
    door.clock.advance(601_000);
    await expect(buffer(reply)).rejects.toThrow("aborted");
  });

  test("a slow reader slows down an endless stream", async () => {
    let sentBytes = 0;
    const pump = (reply: ServerResponse) => {
      sentBytes += 1 << 20;
      reply.write(large.subarray(0, 1 << 20), (error) => error || pump(reply));
    };
    const { door, ping } = await open(way, false, (_, reply) => pump(reply));
    (await door.start()).on("error", () => {});
    for (let count = 0; count < 60; count++) {
      door.clock.advance(1_000);
      await ping();
    }
    expect(sentBytes).toBeLessThan(large.length);
  });
});

test.each(siteWays)("through a %s, a slow upload outlives its instance", async (way) => {
  const { door, instance, ping } = await open(way, false, echo);
  const client = door.raw(head("POST /", "Content-Length: 9"));
  for (const byte of "12345") {
    client.write(byte);
    await ping();
    door.clock.advance(1_500);
  }
  instance.set("unready");
  expect(door.report?.busy).toEqual([]);
  await door.add("b", async (sent, reply) => reply.end(`b${await text(sent)}`));
  client.write("6789");
  await readUntil(client, /b123456789$/);
});

test.each(siteWays)("through a %s, a serial instance gets a chunked body's length", async (way) => {
  const { door } = await open(way, true, async (sent, reply) => {
    const { "content-length": length, "transfer-encoding": coding } = sent.headers;
    reply.end(`${length} ${coding} ${await text(sent)};`);
  });
  const start = head("POST /", "Transfer-Encoding: chunked");
  const long = "0123456".repeat(30_000);
  const bodies = [`2\r\nab\r\n${long.length.toString(16)}\r\n${long}\r\n0\r\nA: b\r\n`, "0\r\n"];
  const client = door.raw(bodies.map((body) => `${start}${body}\r\n`).join(""));
  const responses = await readUntil(client, /;.*\n0 undefined ;$/s);
  expect(responses.includes(`\n${long.length + 2} undefined ab${long};`)).toBe(true);
});

test("spools share 128 MiB, leave room for later ones, and return all of it", () => {
  const space = new SpoolSpace();
  const piece = Buffer.alloc(1 << 16);
  const before = space.freeBlocks;
  const spools = Array.from({ length: 12 }, () => new Spool(space));
  const kibibytes = spools.map((spool) => {
    spool.mayGrow = true;
    let count = 0;
    for (; !spool.isFull; count++) spool.push(piece);
    return count * 64;
  });
  expect(kibibytes.slice(0, 3)).toEqual([65_536, 32_768, 16_384]);
  expect(kibibytes.slice(-3)).toEqual([128, 128, 128]);
  for (const spool of spools) spool.clear();
  expect(space.freeBlocks).toBe(before);
});
