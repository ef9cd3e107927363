// Tests the records of a site's requests, and the verdicts that the forwarder derives from them.

import { once } from "node:events";
import type { RequestListener } from "node:http";
import { text } from "node:stream/consumers";
import { describe, expect, test, vi } from "vitest";
import {
  Forwarding,
  handshake,
  head,
  host,
  readUntil,
  siteWays,
} from "../../../../test/support/forwarding.ts";
import { patience } from "../../../base/testing/patience.ts";
import { requestReportSchema } from "../../shared/model/request-reports.ts";

const recordsOf = (door: Forwarding) =>
  door.requests().flatMap((report) => requestReportSchema.parse(report).records);
const firstRecord = (door: Forwarding) => vi.waitUntil(() => recordsOf(door)[0], patience);
const statusFromPath: RequestListener = ({ url = "" }, reply) =>
  reply.writeHead(Number(url.slice(1))).end();

describe.each(siteWays)("through a %s", (way) => {
  test("a request is recorded once, without its query", async () => {
    const door = await Forwarding.open(way);
    await door.add("one/web/0", (_, reply) => {
      door.clock.advance(4);
      reply.end("hello");
    });
    await door.ask({ path: "/reset?token=secret" });
    await door.close();
    expect(recordsOf(door)).toEqual([
      {
        at: expect.any(Number),
        method: "GET",
        host: "a",
        path: "/reset",
        status: 200,
        latencyMs: 4,
        bytes: 5,
        visitor: host,
        instance: "one/web/0",
      },
    ]);
    expect(door.requests()[0]?.latencies.slice(0, 5)).toEqual([0, 0, 0, 1, 0]);
  });

  test.each([
    ["HTTP/1.1 500 Oops\r\nContent-Length: 0\r\n\r\n", 500, /responded with status 500/],
    ["HTTP/1.1 200 OK\r\nContent-Length: NaN\r\n\r\n", 502, /its Content-Length header is invalid/],
    ["HTTP/1.1 200 OK\r\nSet-Cookie: secret\0\r\n\r\n", 502, /its Set-Cookie header is invalid$/],
    ["HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\npart", 200, /before the end of its response/],
    ["", 502, /without a response/],
  ])("the response %j is recorded with its cause", async (bytes, status, cause) => {
    const door = await Forwarding.open(way);
    await door.add("a", ({ socket }) => socket.end(bytes));
    await text(door.raw(head("GET /", "Connection: close")));
    expect(recordsOf(door)).toMatchObject([{ status, cause: expect.stringMatching(cause) }]);
  });

  test("a 503 says whether an instance was ready", async () => {
    const door = await Forwarding.open(way);
    await door.passUntil(door.ask());
    (await door.add("a")).server.close();
    await door.passUntil(door.ask());
    expect(recordsOf(door).map(({ cause }) => cause)).toEqual([
      "no instance is ready",
      expect.stringContaining("no instance accepts connections: "),
    ]);
  });

  test("a request with an oversized head is recorded with a truncated path", async () => {
    const door = await Forwarding.open(way);
    await text(door.raw(head(`GET /${"p".repeat(9_000)}`, `Cookie: ${"a".repeat(66_000)}`)));
    const { status, cause, path } = await firstRecord(door);
    expect(`${status} ${path} ${cause}`).toMatch(/^431 \/p+\.\.\. .*exceed 64 KiB$/);
  });

  test.each([
    [1_000, undefined],
    [5_000, "the visitor gave up waiting for the app's response"],
  ])("a visitor who leaves after %i ms has the cause: %s", async (waitMs, cause) => {
    const door = await Forwarding.open(way);
    const { server } = await door.add("a", () => {});
    const client = door.raw(head("GET /"));
    await once(server, "request");
    door.clock.advance(waitMs);
    client.destroy();
    expect(await firstRecord(door)).toMatchObject({ status: 499, cause });
  });

  test("an app that ignores a slow chunked body is told about the setting", async () => {
    const door = await Forwarding.open(way);
    await door.add("a");
    await door.passUntil(text(door.raw(head("POST /", "Transfer-Encoding: chunked"))));
    expect((await firstRecord(door)).cause).toContain("set streamRequests to false");
  });

  test("responseTimeoutMs answers 504, not early and without repeating the request", async () => {
    const door = await Forwarding.open(way, { responseTimeoutMs: 1_200 });
    const hang = vi.fn();
    const { server } = await door.add("a", hang);
    const reply = door.start();
    await once(server, "request");
    door.clock.advance(1_199);
    expect(recordsOf(door)).toEqual([]);
    door.clock.advance(1_000);
    expect([(await reply).statusCode, hang.mock.calls.length]).toEqual([504, 1]);
    expect((await firstRecord(door)).cause).toContain("responseTimeoutMs");
  });

  test("responseTimeoutMs spares a slow upload, an event stream and a WebSocket", async () => {
    const door = await Forwarding.open(way, { responseTimeoutMs: 1_000, streamRequests: true });
    const { server } = await door.add("a", (sent, reply) =>
      sent.resume().on("end", () => reply.flushHeaders()),
    );
    server.on("upgrade", (_, socket) => socket.pipe(socket).write("HTTP/1.1 101 OK\r\n\r\n"));
    const upload = door.raw(`${head("PUT /", "Content-Length: 2")}a`);
    const [, reply] = await once(server, "request");
    const socket = door.raw(handshake);
    await readUntil(socket, / 101 /);
    door.clock.advance(90_000);
    upload.write("b");
    await readUntil(upload, / 200 /);
    door.clock.advance(90_000);
    reply.write("event");
    await readUntil(upload, /event/);
    expect(await text(socket.end("ping"))).toBe("ping");
    upload.destroy();
    await vi.waitUntil(() => recordsOf(door).length === 2, patience);
    expect(recordsOf(door).map(({ status, cause }) => cause ?? status)).toEqual([101, 200]);
  });
});

test("without an agent, the counts stay exact and a flood does not displace a failure", async () => {
  const door = await Forwarding.open("site port");
  await door.add("a", statusFromPath);
  await text(door.raw(head("GET /200").repeat(600) + head("GET /500", "Connection: close")));
  expect(door.requests()).toMatchObject([{ requests: 601, failures: 1 }]);
  expect(recordsOf(door).slice(499)).toMatchObject([{ status: 200 }, { status: 500 }]);
});

/** Requests the paths in turn, once a second, and returns the bodies. */
async function visit(door: Forwarding, seconds: number, ...paths: string[]): Promise<string> {
  let bodies = "";
  for (let at = 0; at < seconds; at++) {
    bodies += await door.ask({ path: paths[at % paths.length], agent: false });
    door.clock.advance(1_000);
  }
  return bodies;
}

test("a site has an outage while all its requests fail, but not for one broken page", async () => {
  const door = await Forwarding.open("site port");
  await door.add("a", statusFromPath);
  await visit(door, 40, "/500", "/500", "/500", "/200");
  await visit(door, 30, "/500", "/503");
  expect(door.report?.outage).toBeUndefined();
  await visit(door, 1, "/500");
  expect(door.report?.outage).toBe("the app responded with status 500");
  await visit(door, 1, "/200");
  expect(door.report?.outage).toBeUndefined();
  await visit(door, 31, "/500", "/503");
  door.clock.advance(600_000);
  expect(door.report?.outage).toBeDefined();
  door.clock.advance(3_000_000);
  expect(door.report?.outage).toBeUndefined();
});

test("maintenance is neither a failure nor an outage", async () => {
  const door = await Forwarding.open("site port");
  door.set("page", 1, { state: "unready", maintenance: "" });
  await visit(door, 40, "/");
  expect([door.report?.outage, door.requests()[0]?.failures]).toEqual([undefined, 0]);
});

test("a visitor leaves an instance that fails every request, unless it is the last one", async () => {
  const door = await Forwarding.open("site port", {});
  await door.add("a", (_, reply) => reply.writeHead(500).end("a"));
  await visit(door, 1, "/");
  const other = await door.add("b");
  expect(await visit(door, 12, "/")).toBe("aaaaaaaaaabb");
  other.set(undefined);
  expect(await door.ask()).toBe("a");
});

test("a failing instance is reported until it serves, and confirmed once it fails beside another", async () => {
  const door = await Forwarding.open("site port");
  let status = 500;
  await door.add("a", (_, reply) => reply.writeHead(status).end("a"));
  await door.add("b");
  await visit(door, 10, "/");
  expect(door.report?.failing).toBeUndefined();
  await visit(door, 28, "/");
  const verdict = { id: "a", cause: "the app responded with status 500" };
  expect(door.report?.failing).toEqual([{ ...verdict, isConfirmed: false }]);
  await visit(door, 5, "/");
  expect(door.report?.failing).toEqual([{ ...verdict, isConfirmed: true }]);
  status = 200;
  await visit(door, 32, "/");
  expect(door.report?.failing).toBeUndefined();
});

test("an outage that all instances share confirms no verdict", async () => {
  const door = await Forwarding.open("site port");
  for (const id of ["a", "b"]) await door.add(id, statusFromPath);
  await visit(door, 50, "/500", "/500", "/503");
  await visit(door, 5, "/200");
  expect(door.report?.failing).toMatchObject([{ isConfirmed: false }]);
  await visit(door, 30, "/200");
  expect(door.report?.failing).toBeUndefined();
});

test.each(["its process", "an hour without requests"])("a verdict ends with %s", async (end) => {
  const door = await Forwarding.open("site port");
  const { set } = await door.add("a", (_, reply) => reply.writeHead(500).end());
  await visit(door, 11, "/");
  door.clock.advance(3_000_000);
  expect(door.report?.failing).toHaveLength(1);
  if (end === "its process") for (const state of ["unready", "ready"] as const) set(state);
  else door.clock.advance(600_000);
  expect(door.report?.failing).toBeUndefined();
});

test("a suspect instance gets requests only if it is the last one", async () => {
  const door = await Forwarding.open("site port");
  const { server } = await door.add("a");
  const other = await door.add("b");
  door.set("a", (server.address() as { port: number }).port, { isSuspect: true });
  expect(await visit(door, 3, "/")).toBe("bbb");
  other.set(undefined);
  expect(await door.ask()).toBe("a");
});

test("the failures of a site without a ready instance do not count once it has one", async () => {
  const door = await Forwarding.open("site port");
  for (let count = 0; count < 5; count++) await door.passUntil(door.ask());
  expect(door.report?.outage).toBe("no instance is ready");
  await door.add("a");
  expect(door.report?.outage).toBeUndefined();
});

test("on a quiet site, one failing path is an outage only if it is the home page", async () => {
  const door = await Forwarding.open("site port");
  await door.add("a", (_, reply) => reply.writeHead(500).end());
  await visit(door, 40, "/broken?1", "/broken?2");
  expect(door.report?.outage).toBeUndefined();
  door.clock.advance(61_000);
  await visit(door, 31, "/");
  expect(door.report?.outage).toBeDefined();
  await door.add("corrected", undefined, 2);
  expect(door.report?.outage).toBeUndefined();
});
