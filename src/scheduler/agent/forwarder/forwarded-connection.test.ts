// What holds for every way to reach a worker, and then what only a plain address does.

import { once } from "node:events";
import { createServer, type RequestListener } from "node:http";
import net from "node:net";
import { buffer, text } from "node:stream/consumers";
import { describe, expect, test, vi } from "vitest";
import {
  allWays,
  Forwarding,
  handshake,
  head,
  listen,
  readUntil,
} from "../../../../test/support/forwarding.ts";
import { freePorts } from "../../../../test/support/free-ports.mjs";
import { patience } from "../../../base/testing/patience.ts";

describe.each(allWays)("through a %s", (way) => {
  const open = () => Forwarding.open(way);
  /** A site reports a failed exchange, whereas a plain address passes the close on. */
  const failure = way === "plain port" ? /hang up|ECONNRESET/ : /^502$/;
  const outcomeOf = (door: Forwarding, method: string) =>
    door.start({ method }).then((reply) => String(reply.resume().statusCode), String);

  test("a drain finishes the request in flight, then moves the open connection", async () => {
    const door = await open();
    let drain = () => {};
    const old = await door.add("old", (_, response) => {
      drain();
      response.end("old");
    });
    expect(await door.askAgain()).toBe("old");
    let during: unknown;
    drain = () => {
      old.set("draining");
      door.clock.advance(3_000);
      during = door.report;
    };
    expect(await door.askAgain("POST")).toBe("old+");
    expect(during).toMatchObject({ revision: 7, busy: ["old"] });
    await door.drained();
    await door.add("new");
    expect(await door.askAgain("POST")).toBe("new+");
  });

  test("a drain waits for an event stream, whose head arrives before its data", async () => {
    const door = await open();
    const { set } = await door.add("a", (_, reply) => reply.flushHeaders());
    const stream = await door.start();
    set("draining");
    door.clock.advance(900_000);
    expect(door.report?.busy).toEqual(["a"]);
    stream.socket.destroy();
    stream.on("error", () => {});
    await door.drained();
  });

  test("a request waits for a ready instance, and skips those that refuse or are out of reach", async () => {
    const door = await open();
    const reply = door.askAgain("POST");
    door.set("refusing", (await freePorts(1))[0] as number);
    const wrong = await listen(createServer((_, response) => response.end("wrong")));
    door.set("loopback of another machine", wrong, { machine: "there" });
    await door.add("good");
    expect(await reply).toBe("good");
  });

  test("a request fails if no instance becomes ready", async () => {
    const door = await open();
    const outcome = await door.passUntil(outcomeOf(door, "GET"));
    expect(outcome).toMatch(way === "plain port" ? failure : /^503$/);
    expect(door.clock.now()).toBeGreaterThanOrEqual(10_000);
  });

  test("a request waits longer for an instance that is being replaced, within its limit", async () => {
    const door = await open();
    door.set("a", 1, { state: "unready", waitMs: 30_000 });
    expect(await door.passUntil(outcomeOf(door, "GET"))).not.toBe("200");
    expect(door.clock.now()).toBeGreaterThanOrEqual(30_000);
    const reply = door.askAgain("POST");
    for (let step = 0; step < 40; step++) await door.clock.pass(500);
    await door.add("a");
    expect(await reply).toBe("a");
  });

  test("while clients wait for its successor, a drain waits only for responses that will end", async () => {
    const door = await open();
    let finish = () => {};
    const { server } = await door.add("a", (request, reply) => {
      reply.writeHead(200, { "Content-Type": "text/event-stream" }).flushHeaders();
      if (request.method === "POST") finish = () => reply.end();
    });
    server.on("upgrade", (_, socket) => {
      socket.write("HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n");
      socket.pipe(socket);
    });
    const webSocket = door.raw(handshake);
    await readUntil(webSocket, /101/);
    (await door.start()).on("error", () => {});
    const finite = await door.start({ method: "POST" });
    door.set("starting", undefined);
    door.set("a", 1, { state: "draining", waitMs: 30_000, hasShortDrain: true });
    expect(door.report?.busy).toEqual(["a"]);
    finish();
    await text(finite);
    await vi.waitFor(() => expect(door.report?.busy).toEqual([]), patience);
    door.set("a", 1, { state: "draining", waitMs: 30_000 });
    expect(door.report?.busy).toEqual(["a"]);
    expect(await text(webSocket.end("still open"))).toBe("still open");
  });

  test("a body skips an instance that refuses, and survives an offer of h2c", async () => {
    const door = await open();
    (await door.add("a")).server.close();
    await door.add("b", async (sent, reply) =>
      reply.end(`${(await text(sent)).length} ${sent.headers.upgrade}`),
    );
    const post = (headers = {}) => door.ask({ method: "POST", headers }, "x".repeat(300_000));
    expect(await post()).toBe("300000 undefined");
    expect(await post({ "transfer-encoding": "chunked" })).toBe("300000 undefined");
    const seen = way === "plain port" ? "h2c" : undefined;
    expect(await post({ connection: "upgrade", upgrade: "h2c" })).toBe(`300000 ${seen}`);
  });

  test("repeats an unanswered GET once, and never a POST", async () => {
    const door = await open();
    const seen: string[] = [];
    const crash: RequestListener = ({ method = "", socket }) => {
      seen.push(method);
      socket.destroy();
    };
    for (const id of "abc") await door.add(id, crash);
    expect(await outcomeOf(door, "POST")).toMatch(failure);
    expect(await outcomeOf(door, "GET")).toMatch(failure);
    expect(seen).toEqual(["POST", "GET", "GET"]);
    for (const id of "bc") door.set(id, 1, { state: "unready" });
    await door.add("good");
    expect([await door.ask(), await door.ask()]).toEqual(["good", "good"]);
  });

  test("repeats a request on another agent, because a lost agent's instances stop together", async () => {
    const door = await open();
    const seen: string[] = [];
    for (const id of ["lost/0", "lost/1"])
      await door.add(id, ({ socket }) => seen.push(id) && socket.destroy());
    await door.add("healthy/2");
    expect([await door.ask(), seen]).toEqual(["healthy/2", ["lost/0"]]);
  });

  test("repeats a GET whose instance vanished with its machine, but not a POST", async () => {
    const door = await open();
    const lost = await door.add("lost", ({ method }, response) => {
      good.set("ready");
      lost.set(undefined);
      if (method === "POST") response.end("late");
    });
    const good = await door.add("good");
    expect(await door.askAgain("GET")).toBe("good");
    lost.set("ready");
    good.set("unready");
    expect(await door.askAgain("POST")).toMatch(way === "plain port" ? "late+" : "valid response");
  });

  test("keeps a client for the announced keep-alive time after its instance has closed", async () => {
    const door = await open();
    let upstream!: net.Socket;
    await door.add("a", ({ socket }, response) => {
      upstream = socket;
      response.end("a");
    });
    expect(await door.askAgain()).toBe("a");
    await once(upstream.end(), "close");
    door.clock.advance(4_999);
    expect(await door.askAgain("POST")).toBe("a+");
  });

  test("closes a client that stays idle without an instance", async () => {
    const door = await open();
    const { set } = await door.add("a");
    const client = door.raw(head("GET /"));
    await readUntil(client, /a$/);
    set("unready");
    await door.passUntil(once(client.resume(), "end"));
    expect(door.clock.now()).toBeGreaterThanOrEqual(120_000);
  });

  test("answers pipelined requests in order, whatever their framing", async () => {
    const door = await open();
    await door.add("a", async (sent, reply) => {
      if (sent.url === "/304") reply.writeHead(304, { "content-length": 9 });
      else reply.write(`<${sent.url} ${await text(sent)}>`);
      reply.end();
    });
    const inner = head("GET /inner");
    const requests = [
      head("PUT /1", `content-length:${inner.length}`) + inner,
      head("HEAD /2"),
      head("GET /304"),
      `${head("POST /3", "Transfer-Encoding: chunked")}5;x=y\r\n0\r\n\r\n\r\n0\r\n\r\n\r\n`,
      head("GET /4", "Connection: close"),
    ];
    const replies = await text(door.raw(requests.join("")));
    expect(replies.match(/HTTP\/1.1 \d+/g)).toHaveLength(5);
    expect(replies.match(/<.*?>/gs)).toEqual([`</1 ${inner}>`, "</3 0\r\n\r\n>", "</4 >"]);
  });

  test("serves HTTP/1.0, with and without keep-alive", async () => {
    const door = await open();
    await door.add("a", ({ url }, reply) => {
      if (url === "/sized") reply.setHeader("content-length", 2);
      reply.write("o");
      reply.end("k");
    });
    const client = door.raw("GET /sized HTTP/1.0\r\nHost: a\r\nConnection: Keep-Alive\r\n\r\n");
    expect(await readUntil(client, /ok$/)).toMatch(/connection: keep-alive/i);
    client.write("GET / HTTP/1.0\r\nHost: a\r\n\r\n");
    expect(await text(client)).toMatch(/^HTTP\/1.1 200 .*\r\n\r\nok$/s);
  });

  test("a truncated response does not look complete", async () => {
    const door = await open();
    const { server } = await door.add("a", (_, reply) => reply.write("part"));
    const response = await door.start();
    server.closeAllConnections();
    await expect(text(response)).rejects.toThrow("aborted");
  });

  test("relays a response that ends with its connection", async () => {
    const door = await open();
    const body = Buffer.alloc(3_000_000, "0123456");
    await door.add("a", ({ socket }) => socket.end(`HTTP/1.0 200 OK\r\n\r\n${body}`));
    expect((await buffer(await door.start())).equals(body)).toBe(true);
  });

  test("relays early hints before the response, and trailers in both directions", async () => {
    const door = await open();
    let respond = () => {};
    await door.add("a", async (sent, reply) => {
      await text(sent);
      reply.writeEarlyHints({ link: "</a.css>; rel=preload" });
      respond = () => {
        reply.writeHead(200, { trailer: "Sum" }).addTrailers({ sum: `${sent.trailers.sum}2` });
        reply.end("body");
      };
    });
    const sent = door.begin({ method: "POST", headers: { trailer: "Sum" } });
    sent.write("x");
    sent.addTrailers({ sum: "1" });
    const [hints] = await once(sent.end(), "information");
    expect(hints).toMatchObject({ statusCode: 103, headers: { link: "</a.css>; rel=preload" } });
    respond();
    const [reply] = await once(sent, "response");
    expect(await text(reply)).toBe("body");
    expect([reply.headers.trailer, reply.trailers]).toEqual(["Sum", { sum: "12" }]);
  });

  test("tunnels a WebSocket with its first bytes, and relays a refused handshake", async () => {
    const door = await open();
    const { server, set } = await door.add("a", (_, reply) => reply.writeHead(403).end("no"));
    expect(await readUntil(door.raw(handshake), /no/)).toMatch(/^HTTP\/1.1 403/);
    server.on("upgrade", (_, socket, first) => {
      socket.write("HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\nhello ");
      socket.unshift(first);
      socket.pipe(socket);
    });
    const client = door.raw(`${handshake}ping`);
    expect(await readUntil(client, /ping/)).toMatch(/^HTTP\/1.1 101.*\r\n\r\nhello ping$/s);
    set("unready");
    door.clock.advance(3_600_000);
    expect(door.report?.busy).toEqual(["a"]);
    expect(await text(client.end("pong"))).toBe("pong");
    await door.drained();
  });

  test.each([handshake, head("GET /").repeat(2), `${head("PUT /", "Content-Length: 9")}x`])(
    "a client that leaves frees its instance: %j",
    async (bytes) => {
      const door = await open();
      const { server, set } = await door.add("a", () => {});
      const client = door.raw(bytes);
      await door.passUntil(once(server, "request"));
      set("unready");
      if (way === "plain port") client.resetAndDestroy();
      else client.end().resume();
      await door.drained();
    },
  );

  test("passes on header bytes outside ASCII unchanged, in both directions", async () => {
    const door = await open();
    await door.add("a", ({ headers, socket }) => {
      const field = `Content-Disposition: ${headers["content-disposition"]}`;
      socket.write(`HTTP/1.1 200 OK\r\nContent-Length: 1\r\n${field}\r\n\r\n`, "latin1");
    });
    const field = "Content-Disposition: attachment; filename=ü日.pdf";
    const client = door.raw(`${head("POST /", "Content-Length: 1", field)}x`);
    expect(await readUntil(client, /\r\n\r\n/)).toContain(field);
  });

  // Other systems may discard the unread response when the connection is reset.
  test.runIf(process.platform === "linux")(
    "relays the response of an instance that closes during an upload",
    async () => {
      const door = await open();
      await door.add("a", ({ socket }) => {
        client.write("x".repeat(1_000));
        socket.write("HTTP/1.1 413 Too Large\r\nContent-Length: 0\r\n\r\n");
        socket.resetAndDestroy();
      });
      const client = door.raw(`${head("POST /", "Content-Length: 9999")}x`);
      expect(await door.passUntil(readUntil(client, /\r\n\r\n/))).toContain(" 413 ");
    },
  );

  test.runIf(process.platform === "linux").each([20, 70])(
    "an early 413 reaches a client that first sends all its %i MB",
    async (megabytes) => {
      const door = await open();
      await door.add("a", ({ socket }) =>
        socket.write("HTTP/1.1 413 Large\r\nContent-Length: 0\r\n\r\n", () => socket.destroy()),
      );
      const client = door.raw(head("POST /", `Content-Length: ${megabytes * 1e6}`));
      const error = await new Promise((done) => client.write(Buffer.alloc(megabytes * 1e6), done));
      expect([error ?? undefined, await text(client)]).toEqual([
        undefined,
        expect.stringContaining(" 413 "),
      ]);
    },
  );
});

describe("only a plain port", () => {
  async function openEcho(greeting: string) {
    const door = await Forwarding.open("plain port");
    const echo = net.createServer({ allowHalfOpen: true }, (socket) => {
      socket.on("error", () => {}).write(greeting);
      socket.pipe(socket);
    });
    door.set("echo", await listen(echo));
    return door;
  }

  test("forwards another protocol in both directions, with a greeting and a half-close", async () => {
    const client = (await openEcho("hello\n")).raw("");
    expect(String(await once(client, "data"))).toBe("hello\n");
    const sent = Buffer.alloc(16 << 20, "0123456");
    expect((await buffer(client.end(sent))).equals(sent)).toBe(true);
  });

  test.each([
    ["no line end", "PING"],
    ["HTTP/2", "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"],
    [
      "two lengths",
      `${head("POST /", "Content-Length: 0", "Transfer-Encoding: chunked")}0\r\n\r\n`,
    ],
    ["a very long line", head(`GET /${"a".repeat(70_000)}`)],
    ["a response that is not HTTP", `${head("GET /", "Connection: x", "X-Real-IP: 1")}more`],
  ])("with %s, changes no byte and stays with its instance", async (_, bytes) => {
    const door = await openEcho("");
    const client = door.raw(bytes);
    let seen = "";
    client.on("data", (chunk) => {
      seen += chunk;
    });
    await vi.waitUntil(() => seen.length >= bytes.length, patience);
    expect(seen).toBe(bytes);
    door.set("echo", 1, { state: "draining" });
    door.clock.advance(3_600_000);
    expect(door.report?.busy).toEqual(["echo"]);
  });

  test.each([
    ["a tunnel", "CONNECT a:1 HTTP/1.1\r\n\r\n", "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"],
    ["a body without a length", head("GET /"), "HTTP/1.1 200 OK\r\n\r\n"],
  ])("after %s, passes further bytes to the same instance", async (_, request, response) => {
    const door = await Forwarding.open("plain port");
    const server = net.createServer((socket) =>
      socket
        .on("error", () => {})
        .once("data", () => socket.write(response) && socket.pipe(socket)),
    );
    door.set("a", await listen(server));
    const client = door.raw(request);
    expect(await readUntil(client, /\r\n\r\n/)).toBe(response);
    door.set("a", 1, { state: "draining" });
    expect(await text(client.end(head("GET /")))).toBe(head("GET /"));
  });

  test("a second agent on the machine takes over the address", async () => {
    const first = await Forwarding.open("plain port");
    const second = await Forwarding.open("plain port", {}, first.port);
    await second.add("a");
    expect(second.report?.addresses).toMatchObject([{ error: { code: "EADDRINUSE" } }]);
    await first.close();
    await second.passUntil(vi.waitUntil(() => !second.report?.addresses[0]?.error, patience));
    expect(await second.ask()).toBe("a");
  });
});
