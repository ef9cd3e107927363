// Tests how the front door of one machine serves domains, with a real Caddy and with certificates
// from Pebble. Each test continues with the sites that the earlier ones left.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync, statSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { dirname, join } from "node:path";
import { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { afterAll, beforeAll, describe, test } from "vitest";
import { freePorts } from "../../support/free-ports.mjs";
import { retry, until } from "../../support/until.mjs";
import { get, host, startTestbed } from "./testbed.mjs";

const app = http.createServer((request, response) => {
  if (request.url === "/refuse") return response.writeHead(413, { Connection: "close" }).end("no");
  if (request.url === "/echo") return request.pipe(response);
  if (request.url === "/extras") {
    response.writeEarlyHints({ link: "</a.css>; rel=preload" });
    response.writeHead(200, { Connection: "X-Hop", "X-Hop": "1", Trailer: "Sum" });
    response.addTrailers({ Sum: "7" });
  }
  response.end(JSON.stringify(request.headers));
});
app.on("upgrade", (_, socket) => {
  socket.write("HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n");
  socket.on("error", () => {}).pipe(socket);
});

let testbed;
let machine;
/** The options of an HTTPS request for shop.example. */
let secure;
const plain = (Host) => ({ port: machine.options.http.port, headers: { Host } });

beforeAll(async () => {
  testbed = await startTestbed(app);
  // Caddy must not read the directory's name as a placeholder.
  machine = testbed.open("{one}");
  const { port } = machine.options.https;
  secure = { port, ca: testbed.pebble.root, headers: { Host: "shop.example" } };
});
afterAll(() => testbed?.stop());

describe("domains", () => {
  test("a domain gets a certificate, and clients cannot forge forwarding headers", async () => {
    await machine.set("shop", "shop.example");
    await machine.reports("shop");
    const names = [
      "X-Forwarded-For",
      "X-Forwarded-Proto",
      "X-Forwarded-Host",
      "X-Real-IP",
      "Forwarded",
    ];
    const headers = {
      ...secure.headers,
      ...Object.fromEntries(names.map((name) => [name, "forged"])),
    };
    const { body } = await get(https, { ...secure, headers });
    assert.doesNotMatch(body, /forged/);
    assert.match(body, /"x-forwarded-for":"127.0.0.1".*"x-forwarded-proto":"https"/);
    assert.equal(statSync(dirname(machine.options.adminSocket)).mode & 0o77, 0);
  });

  test("HTTP redirects to HTTPS, and an unknown name reaches no site", async () => {
    const { headers } = await get(http, { ...plain("shop.example"), path: "/a?b={env.HOME}" });
    assert.equal(headers.location, `https://shop.example:${secure.port}/a?b={env.HOME}`);
    assert.equal((await get(http, plain("other.example"))).status, 503);
  });

  test("a name with a final dot reaches its site, but not without TLS", async () => {
    const dotted = plain("shop.example.");
    assert.equal((await get(http, dotted)).status, 308);
    const options = { ...secure, servername: "shop.example", headers: dotted.headers };
    assert.equal((await get(https, options)).status, 200);
  });

  test("a second worker does not take over a domain", async () => {
    await machine.set("another", "http://shop.example");
    await machine.reports("another", /the worker shop serves this domain/);
    await machine.set("another", undefined);
  });
});

describe("HTTP", () => {
  const begin = (path, headers, method = "POST") =>
    https.request({
      ...{ ...secure, host, path, method, agent: new https.Agent({ keepAlive: true }) },
      headers: { ...secure.headers, ...headers },
    });

  test("early hints and trailers pass, and hop-by-hop headers do not", async () => {
    const sent = begin("/extras", { Connection: "X-Secret", "X-Secret": "1" }, "GET").end();
    const hints = [];
    sent.on("information", ({ statusCode, headers }) => hints.push([statusCode, headers.link]));
    const [response] = await once(sent, "response");
    assert.doesNotMatch(await text(response), /secret/i);
    assert.deepEqual(hints, [[103, "</a.css>; rel=preload"]]);
    assert.deepEqual([response.headers["x-hop"], response.trailers], [undefined, { sum: "7" }]);
  });

  test("a site with two instances sets a secure cookie", async () => {
    await machine.set("shop", "shop.example", {}, "second");
    const { headers } = await get(https, secure);
    await machine.set("shop", undefined, {}, "second");
    assert.match(headers["set-cookie"][0], /; Secure$/);
  });

  test("an early 413 reaches the client, whether the body is buffered or not", async () => {
    const piece = Buffer.alloc(1_000_000);
    for (const megabytes of [1, 20, 100, undefined]) {
      const length = megabytes && { "Content-Length": megabytes * piece.length };
      const sent = begin("/refuse", length);
      // A client reads while it writes, because Caddy closes the connection soon after a refusal.
      const upload = Readable.from(Array(megabytes ?? 100).fill(piece));
      upload.pipe(sent);
      const [response] = await once(sent, "response");
      upload.unpipe(sent.on("error", () => {}));
      assert.deepEqual([response.statusCode, await text(response)], [413, "no"]);
      sent.destroy();
    }
  });

  test("a client that expects 100 Continue gets it", async () => {
    const sent = begin("/echo", { Expect: "100-continue", "Content-Length": 2 });
    sent.once("continue", () => sent.end("ok"));
    assert.equal(await text((await once(sent, "response"))[0]), "ok");
  });
});

test("a domain that Caddy cannot serve does not fail the others", async () => {
  const other = testbed.open("two", { httpPort: { host, port: (await freePorts(1))[0] } });
  await other.set("blog", "http://blog.example");
  await other.reports("blog");
  await other.set("shop", "shop.example");
  await other.reports("shop", /--https-port/);
  await other.reports("blog");
  await other.close();
});

describe("changes", () => {
  let socket;
  const echoes = async () => {
    const reply = Promise.race([once(socket, "data"), once(socket, "close")]);
    socket.write("ping");
    assert.equal(String(await reply), "ping");
  };

  test("a WebSocket survives other sites' changes and a restart of the agent", async () => {
    const headers = { ...secure.headers, Connection: "Upgrade", Upgrade: "websocket" };
    [, socket] = await once(https.get({ ...secure, host, headers }), "upgrade");
    socket.on("error", () => {});
    await machine.set("blog", "http://blog.example");
    await machine.restartAgent();
    await machine.reports("blog");
    assert.equal((await get(http, plain("Blog.example:80"))).status, 200);
    await echoes();
    assert.equal(machine.reloads, 1);
    const polls = () => readFileSync(machine.options.log, "utf8").split('"/config/"').length;
    const before = polls();
    await machine.admin.config();
    assert.equal(polls(), before, "Caddy logs the agent's polls");
  });

  test("a refused certificate is reported with its cause", async ({ onTestFinished }) => {
    onTestFinished(() => socket?.destroy());
    await machine.set("blocked", "blocked.example");
    await machine.reports("blocked", /no certificate yet.*rejectedIdentifier/);
    const version = execFileSync(machine.options.program, ["version"], { encoding: "utf8" });
    if (!/^v?2\.6\./.test(version)) await echoes();
    assert.equal((await get(https, secure)).status, 200);
  });

  test("a name that disappears causes no reload", async () => {
    await machine.set("blocked", undefined);
    await machine.restartAgent();
    await machine.reports("shop");
    assert.equal(machine.reloads, 2);
  });

  test("the agent starts Caddy again", async () => {
    await machine.admin.stop();
    await until("Caddy is configured", () => machine.reloads > 2);
    await retry(() => get(https, secure));
  });

  test("a domain can give up TLS", async () => {
    await machine.set("shop", "http://shop.example");
    await machine.reports("shop");
    await retry(async () => assert.equal((await get(http, plain("shop.example"))).status, 200));
  });
});

test.each([
  ["a port in use", () => ({}), /is in use; stop the program/],
  ["a missing Caddy", () => ({ caddy: "no-such-caddy" }), /apt install caddy/],
  [
    "a stopped service",
    (folder) => ({ frontDoorSocket: join(folder, "none") }),
    /start its service/,
  ],
])("%s is reported with its remedy", async (name, flagsIn, pattern) => {
  const other = testbed.open(name, flagsIn(testbed.folder));
  await other.set("blog", "http://blog.example");
  await other.reports("blog", pattern);
});
