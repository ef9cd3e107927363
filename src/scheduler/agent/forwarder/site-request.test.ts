// What a site does beyond a plain address, on its own port and under a domain.

import { once } from "node:events";
import type { RequestListener } from "node:http";
import type { Socket } from "node:net";
import { text } from "node:stream/consumers";
import { describe, expect, test } from "vitest";
import {
  Forwarding,
  handshake,
  head,
  host,
  readUntil,
  siteWays,
} from "../../../../test/support/forwarding.ts";

const echoHeaders: RequestListener = async (sent, reply) => {
  await text(sent);
  reply.end(JSON.stringify({ ...sent.headers, ...sent.trailers }));
};

describe.each(siteWays)("through a %s", (way) => {
  const open = (site = {}) => Forwarding.open(way, site);

  test("replaces the client's forwarding headers in every spelling, also in trailers", async () => {
    const door = await open();
    await door.add("a", echoHeaders);
    const names = [
      ...["X_Forwarded_For", "x-forwarded-ssl", "X-Forwarded-Host", "X-Forwarded", "Forwarded"],
      ...["X-Real-IP", "X-Client-IP", "X_Client_IP", "True-Client-IP", "Portal-Forwarded-For"],
      ...["Proxy", "Content_Length", "Transfer_Encoding"],
      // Caddy has replaced these two.
      ...(way === "domain" ? [] : ["X-Forwarded-For", "X-Forwarded-Proto"]),
    ];
    const headers = Object.fromEntries(names.map((name) => [name, "forged"]));
    const sent = door.begin({ method: "POST", headers: { ...headers, trailer: "Sum" } });
    sent.write("x");
    sent.addTrailers({ ...headers, "X-Forwarded-For": "forged", Host: "forged" });
    const seen = await text((await once(sent.end(), "response"))[0]);
    expect(seen).not.toContain("forged");
    expect(JSON.parse(seen)).toMatchObject({
      "x-forwarded-for": host,
      "x-real-ip": host,
      "x-forwarded-host": "a",
      "x-forwarded-proto": "http",
    });
  });

  test("drops the headers that Connection names, but never the framing or its own", async () => {
    const door = await open({ sticky: false });
    await door.add("a", (sent, reply) =>
      echoHeaders(sent, reply.setHeader("Connection", "X-Hop").setHeader("X-Hop", "1")),
    );
    const connection = "X-Secret , content-length,Host, X-Real-IP";
    const headers = { connection, "x-secret": "1", "keep-alive": "5", te: "gzip", "x-kept": "1" };
    const reply = await door.start({ method: "POST", headers }, "abc");
    expect(Object.keys(reply.headers).sort()).toEqual(["content-length", "date"]);
    expect(JSON.parse(await text(reply))).toEqual({
      ...{ host: "a", "x-kept": "1", "content-length": "3", "x-real-ip": host },
      ...{ "x-forwarded-for": host, "x-forwarded-host": "a", "x-forwarded-proto": "http" },
    });
  });

  test("a client without cookies keeps its instance while others are added", async () => {
    const door = await open();
    for (const id of "abcdefgh") {
      await door.add(id);
      expect(await door.ask()).toBe("a");
    }
  });

  test("a cookie outranks the address, without moving other clients of that address", async () => {
    const door = await open();
    const first = await door.add("a");
    const headers = { cookie: `x=1; ${(await door.start()).resume().headers["set-cookie"]?.[0]}` };
    await door.add("b");
    first.set("unready");
    expect(await door.ask({ headers })).toBe("b");
    first.set("ready");
    expect([await door.ask({ headers }), await door.ask()]).toEqual(["a", "b"]);
  });

  test("keeps the app's cookies, and adds none to a cacheable response", async () => {
    const door = await open();
    await door.add("a", ({ url = "" }, reply) =>
      reply.writeHead(200, { "set-cookie": ["a=1", "b=2"], "cache-control": url.slice(1) }).end(),
    );
    expect((await door.start({ path: "/private" })).headers["set-cookie"]).toHaveLength(3);
    expect((await door.start({ path: "/public" })).headers["set-cookie"]).toHaveLength(2);
  });

  test("the cookie is Secure exactly if Caddy reports HTTPS", async () => {
    const door = await open();
    await door.add("a");
    const cookie = async (scheme: string) =>
      (await door.start({ headers: { "X-Forwarded-Proto": scheme } })).headers["set-cookie"]?.[0];
    expect(await cookie("http")).toMatch(/^portal-\w+=\w+; Path=\/; HttpOnly; SameSite=Lax$/);
    expect(await cookie("https")).toMatch(way === "domain" ? /Lax; Secure$/ : /Lax$/);
  });

  test("a site with one instance sets no cookie, and keeps its visitors during an update", async () => {
    const door = await open();
    const cookie = async () => (await door.start()).resume().headers["set-cookie"];
    await door.add("old", undefined, 2);
    door.set("starting", undefined);
    expect(await cookie()).toBeUndefined();
    await door.add("new", undefined, 3);
    expect([await cookie(), await door.ask()]).toEqual([undefined, "old"]);
    await door.add("second", undefined, 3);
    expect(await cookie()).toHaveLength(1);
  });

  test.each([
    ["/orders/7", ["old"]],
    ["/users/a.b?file=x.js", ["old"]],
    ["/none.js?v=1", ["old", "new"]],
  ])("during an update, a missing %s reaches %j", async (path, expected) => {
    const door = await open();
    const seen: string[] = [];
    const missing =
      (name: string): RequestListener =>
      (sent, reply) => {
        if (sent.url === path) seen.push(name);
        reply.writeHead(404).end();
      };
    await door.add("old", missing("old"));
    await door.ask();
    await door.add("new", missing("new"), 2);
    expect([(await door.start({ path })).statusCode, seen]).toEqual([404, expected]);
  });

  test.each([
    "HTTP/1.1 200 OK\nA: b c\nContent-Length: 2\n\nok",
    "HTTP/1.1 200 OK\r\nA: b\r\n\tc\r\nContent-Length: 2\r\n\r\nok",
    "HTTP/1.1 200 OK\r\nA: b c\r\nContent-Length: 2\r\nContent-Length: 2\r\n\r\nok",
    "HTTP/1.1 200 OK\r\nA: b c\r\nPowered By: x\r\nContent-Length: 2\r\n\r\nok",
    "HTTP/1.1 200 OK\r\nA: b c\r\nContent-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n",
    "HTTP/1.1 200 OK\r\nA: b c\r\nTransfer-Encoding: chunked\r\nContent-Length: 1\r\n\r\n2 \r\nok\r\n0\r\n\r\n",
  ])(
    "repairs a response that Caddy accepts, and does not reuse its connection: %j",
    async (bytes) => {
      const door = await open();
      const sockets = new Set<Socket>();
      await door.add("a", ({ socket }) => sockets.add(socket) && socket.write(bytes));
      const reply = await door.start();
      expect([reply.headers.a, await text(reply)]).toEqual(["b c", "ok"]);
      expect([await door.ask(), sockets.size]).toEqual(["ok", 2]);
    },
  );

  test("relays a response whose head is larger than a request's may be", async () => {
    const door = await open();
    await door.add("a", (_, reply) => reply.setHeader("Link", "x".repeat(200_000)).end("ok"));
    expect(await door.ask({ maxHeaderSize: 300_000 })).toBe("ok");
  });

  test("passes on an upgrade to any protocol that does not carry further requests", async () => {
    const door = await open();
    const { server } = await door.add("a");
    server.on("upgrade", (_, socket) => socket.end("HTTP/1.1 101 OK\r\n\r\nhello"));
    const offer = (name: string) =>
      door.raw(head("POST /", "Connection: Upgrade", `Upgrade: ${name}`));
    expect(await text(offer("DERP"))).toMatch(/ 101 .*Upgrade: DERP\r\n\r\nhello$/s);
    for (const name of ["H2C", "HTTP/2.0", "websocket, h2c"])
      expect(await readUntil(offer(name), /\r\n\r\n/)).toContain(" 200 ");
  });

  test("without sticky sessions, requests rotate", async () => {
    const door = await open({ sticky: false });
    await door.add("a");
    await door.add("b");
    const replies = [await door.askAgain(), await door.askAgain(), await door.askAgain()];
    expect(replies).toEqual(["a", "b+", "a+"]);
  });

  test.each([404, 200])(
    "finds a script in the other generation after a page with status %i",
    async (status) => {
      const door = await open();
      const version =
        (name: string): RequestListener =>
        ({ url }, reply) => {
          if (url === `/${name}.js`) reply.end(name);
          else reply.writeHead(status, { "content-type": "text/html" }).end(`page of ${name}`);
        };
      const old = await door.add("old", version("old"));
      await door.ask();
      await door.add("new", version("new"), 2);
      expect(await door.ask({ path: "/new.js" })).toBe("new");
      expect(await door.ask({ path: "/none.js" })).toBe("page of new");
      expect(await door.ask({ path: "/new.js", method: "POST" })).toBe("page of old");
      old.set("draining");
      expect(await door.ask({ path: "/old.js" })).toBe("old");
      expect(door.report?.busy).toEqual(["old"]);
      await door.drained();
      expect(await door.ask({ path: "/old.js" })).toBe("page of new");
    },
  );

  test("a missing file keeps its 404 if the other generations hang, crash or refuse", async () => {
    const door = await open();
    await door.add("a", (_, reply) => reply.writeHead(404).end("none"));
    await door.ask();
    const hanging = await door.add("hangs", () => {}, 2);
    await door.add("crashes", ({ socket }) => socket.destroy(), 3);
    (await door.add("refuses", undefined, 4)).server.close();
    const reply = door.ask({ path: "/none.js" });
    await once(hanging.server, "request");
    door.clock.advance(5_500);
    expect(await reply).toBe("none");
  });

  test("clients share a connection to the instance, until it has been idle for a second", async () => {
    const door = await open();
    const sockets = new Set<Socket>();
    await door.add("a", ({ socket }, reply) => reply.end(String(sockets.add(socket).size)));
    expect([await door.ask({ agent: false }), await door.ask()]).toEqual(["1", "1"]);
    door.clock.advance(1_000);
    expect(await door.ask()).toBe("2");
  });

  test("no request follows a refused WebSocket handshake on its connection", async () => {
    const door = await open();
    const { server } = await door.add("a");
    server.on("upgrade", (_, socket) => {
      socket.write("HTTP/1.1 401 No\r\nContent-Length: 0\r\n\r\n");
      socket.on("data", () => socket.destroy()).on("end", () => socket.destroy());
    });
    expect(await readUntil(door.raw(handshake), /\r\n\r\n/)).toMatch(/ 401 .*\nDate: /s);
    expect(await door.ask({ method: "POST" })).toBe("a");
  });

  test.each(["with the response", "later"])(
    "surplus bytes that an instance sends %s reach no other client",
    async (when) => {
      const door = await open();
      const ok = (body: string) => `HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\n${body}`;
      const { server } = await door.add("a", ({ socket }) =>
        socket.write(ok("mine") + (when === "later" ? "" : ok("evil"))),
      );
      const connected = once(server, "connection");
      expect(await door.askAgain()).toBe("mine");
      const [socket] = await connected;
      if (when === "later") socket.write(ok("evil"));
      if (!socket.closed) await once(socket, "close");
      expect(await door.askAgain("POST")).toBe("mine+");
    },
  );

  test.each([
    "HTTP/1.1 007 X\r\n\r\n",
    "HTTP/1.1 200 OK\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\nab",
    "HTTP/1.1 200 OK\r\nContent-Length: 1\r\n 2\r\n\r\nab",
    "HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n",
    "HTTP/1.1 200 OK\r\nContent-",
  ])("replaces an invalid response: %j", async (response) => {
    const door = await open();
    await door.add("a", ({ socket }) => socket.end(response));
    expect(await text(door.raw(head("GET /")))).toMatch(/^HTTP\/1.1 502 .*valid response/s);
  });

  test("refuses ambiguous and unusual requests, and nothing behind them reaches the instance", async () => {
    const door = await open();
    const seen: unknown[] = [];
    await door.add("a", (sent, reply) => sent.resume().on("end", () => seen.push(reply.end("a"))));
    for (const request of [
      ...["CONNECT a:1", "CONNECT /", "GET http://b/", "nonsense"].map((line) => head(line)),
      "GET / HTTP/1.1\r\n\r\n",
      "POST / HTTP/1.0\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
      head("GET /", "Host: a"),
      `${head("POST /", "Content-Length: 5", "Transfer-Encoding: chunked")}0\r\n\r\n`,
      `${head("POST /", "Transfer-Encoding: chunked")}1;a\nx\r\n0\r\n\r\n`,
    ]) {
      const reply = await text(door.raw(request + head("GET /smuggled")));
      expect(reply.match(/^HTTP\/1.1 \d+/gm), request).toEqual(["HTTP/1.1 400"]);
    }
    expect(await text(door.raw(head("GET /", `A: ${"a".repeat(66_000)}`)))).toContain(" 431 ");
    expect(seen).toEqual([]);
    await readUntil(door.raw(head("GET /") + handshake), / 200 .* 200 /s);
    expect(await door.ask({ headers: { a: "a".repeat(60_000) } })).toBe("a");
  });

  test("a head that trickles in gets a minute", async () => {
    const door = await open();
    await door.add("a");
    const client = door.raw("GET / HTTP/1.1\r\n");
    for (let count = 0; count < 4; count++) {
      client.write("A: b\r\n");
      await door.ask();
      door.clock.advance(16_000);
    }
    expect(await text(client)).toContain(" 408 ");
  });

  test("a retiring forwarder closes a connection only after announcing it in a response", async () => {
    const door = await open();
    await door.add("a");
    const client = door.raw(head("GET /"));
    await readUntil(client, /a$/);
    expect(door.shedConnections()).toBeGreaterThan(0);
    client.write(head("POST /"));
    expect(await text(client)).toMatch(/ 200 .*Connection: close\r\n/s);
  });
});

test("a site's port serves HTTP/1.0 without a Host header", async () => {
  const door = await Forwarding.open("site port");
  await door.add("a");
  expect(await text(door.raw("GET / HTTP/1.0\r\n\r\n"))).toMatch(/ 200 .*a$/s);
});

test.runIf(siteWays.includes("domain"))(
  "new visitors spread evenly over the instances",
  async () => {
    const door = await Forwarding.open("domain", {});
    for (const id of "abc") await door.add(id);
    let seen = "";
    for (let at = 0; at < 150; at++)
      seen += await door.ask({ headers: { "X-Forwarded-For": `192.0.2.${at}` }, agent: false });
    for (const id of "abc") expect(seen.split(id).length).toBeGreaterThan(35);
  },
);
