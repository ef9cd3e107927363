// Tests the settings of a site with a real Caddy: compression, redirects, static files, maintenance
// and trusted proxies. The tests build on each other.
import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { dirname, join } from "node:path";
import { buffer } from "node:stream/consumers";
import { gunzipSync, gzipSync } from "node:zlib";
import { afterAll, beforeAll, describe, test } from "vitest";
import { silentLogger } from "../../../src/base/log/logger.ts";
import { caddyConfig } from "../../../src/scheduler/agent/front-door/caddy-config.ts";
import { asSeenByCaddy } from "../../../src/scheduler/agent/front-door/front-door-options.ts";
import { realReleaseSystem } from "../../../src/scheduler/agent/kept-data/release-system.ts";
import { PublicFiles, publicNameOf } from "../../../src/scheduler/agent/releases/public-files.ts";
import { ReleaseFiles } from "../../../src/scheduler/agent/releases/release-files.ts";
import { retry, until } from "../../support/until.mjs";
import { host, startTestbed } from "./testbed.mjs";

const page = "<p>Some text that is long enough to compress.</p>\n".repeat(100);
/** This is more than the forwarder holds. */
const half = page.repeat(900);
const gzip = { "Accept-Encoding": "gzip" };

/** Answers with the response headers that the query names. */
const app = http.createServer((request, response) => {
  const { pathname, searchParams } = new URL(request.url, "http://app");
  if (pathname === "/headers") return response.end(JSON.stringify(request.headers));
  if (pathname === "/echo") {
    response.flushHeaders();
    return request.pipe(response);
  }
  const headers = { "Content-Type": "text/html", ETag: '"1"', ...Object.fromEntries(searchParams) };
  if (pathname === "/stream") return response.writeHead(200, headers).write(page);
  if (pathname === "/halves" || pathname === "/cut") {
    response.writeHead(200, { ...headers, "Content-Length": 2 * half.length });
    return response.write(half, () =>
      pathname === "/cut" ? response.socket.end() : response.end(half),
    );
  }
  if (pathname === "/chunked") return response.writeHead(200, headers).end(page);
  if (request.headers["if-none-match"]?.endsWith('"1"')) return response.writeHead(304).end();
  const body = headers["Content-Encoding"] ? gzipSync(page) : page;
  const status = request.headers.range ? 206 : 200;
  response.writeHead(status, { ...headers, "Content-Length": body.length }).end(body);
});

let testbed;
let machine;
const isNewCaddy = () => machine.admin.canDelayClose();

beforeAll(async () => {
  testbed = await startTestbed(app);
  machine = testbed.open("{three}");
});
afterAll(() => testbed?.stop());

test("Caddy keeps the configuration of 0.3.0 until a site needs more", async () => {
  const { set } = siteOn("old");
  await set({});
  await machine.admin.load(caddyConfig(asSeenByCaddy(machine.options), [], false, "basic"));
  await machine.restartAgent();
  await machine.reports("old");
  assert.equal(machine.reloads, 1);
  await set({ compress: true });
  await until("Caddy is configured", () => machine.reloads === 2);
});

describe("compression", () => {
  const { set, get, open, post } = siteOn("text");

  test("only a site that asks for it is compressed", async () => {
    await set({});
    assert.equal((await get("/?Portal-Compress=1", gzip)).isCompressed, false);
    await set({ compress: true });
    for (const path of ["/", "/chunked", "/?Content-Type=application/json&ETag=W/"]) {
      const { body, headers } = await get(path, gzip);
      assert.deepEqual([body, headers["content-encoding"]], [page, "gzip"], path);
      assert.match(headers.vary, /Accept-Encoding/);
    }
    assert.equal((await get("/")).isCompressed, false);
    assert.equal((await get("/?Set-Cookie=a", gzip)).headers["set-cookie"][0], "a");
  });

  test("compression keeps ranges, ETags and final responses intact", async () => {
    const { etag } = (await get("/", gzip)).headers;
    assert.equal(etag, 'W/"1"');
    assert.equal((await get("/", { ...gzip, "If-None-Match": etag })).status, 304);
    const range = await get("/", { ...gzip, Range: "bytes=0-" });
    assert.deepEqual([range.status, range.isCompressed, range.headers.etag], [206, false, '"1"']);
    for (const query of [
      "Cache-Control=no-transform",
      "Content-Type=image/png",
      "Content-Type=application/json",
    ])
      assert.equal((await get(`/?${query}`, gzip)).isCompressed, false, query);
    const encoded = await get("/?Content-Encoding=gzip", gzip);
    assert.deepEqual([encoded.body, encoded.headers.etag], [page, '"1"']);
    const head = await get("/", gzip, { method: "HEAD" });
    assert.equal(head.headers["content-length"], String(page.length));
  });

  test("a download that is cut off fails", () => assert.rejects(get("/cut", gzip)));

  test("a large body is compressed only by a Caddy that would report a cut", async () => {
    const { body, isCompressed } = await get("/halves", gzip);
    assert.deepEqual([body.length, isCompressed], [2 * half.length, await isNewCaddy()]);
  });

  test("an app that responds during an upload receives all of it", async () => {
    const body = page.repeat(1_000);
    for (let round = 0; round < 5; round++)
      assert.equal((await post("/echo", body)).body.length, body.length);
  });

  test("compression delays no stream", async () => {
    for (const type of ["text/event-stream", "text/html"]) {
      const signal = AbortSignal.timeout(20_000);
      const request = open(`/stream?Content-Type=${type}`, gzip, { signal });
      const [response] = await once(request, "response");
      assert.match(String(await once(response, "data")), /^<p>Some text/);
      request.destroy();
    }
  });
});

describe("static files", () => {
  const { set, get, post } = siteOn("files");
  const spa = { static: { "/": "dist" }, fallback: "/index.html", compress: true };
  const version = (n) => ({ "dist/index.html": `${n}${page}`, [`dist/${n}.js`]: half });
  const odd = "a b{env.HOME}*%.txt";

  test("a static site has pages, ranges, ETags and a fallback", async () => {
    const files = { ...version(1), "dist/docs/index.html": "docs", [`dist/${odd}`]: "odd" };
    files["dist/about us.html"] = "about";
    await set(spa, await publish(machine, spa, 1, { ...files, "dist/.env": "secret" }));
    const { body, headers, isCompressed } = await get("/", gzip);
    assert.deepEqual(
      [body, isCompressed, headers["cache-control"]],
      [`1${page}`, true, "no-cache"],
    );
    assert.equal((await get("/", { ...gzip, "If-None-Match": headers.etag })).status, 304);
    assert.equal((await get("/", { ...gzip, Range: "bytes=0-999" })).body, body.slice(0, 1000));
    assert.match((await get("/1.js?v=2")).headers["content-type"], /javascript/);
    assert.equal((await get("/docs")).headers.location, "/docs/");
    assert.equal((await get("/docs/")).body, "docs");
    assert.equal((await get(`/${encodeURIComponent(odd)}`)).body, "odd");
    assert.equal((await get("/orders/7")).body, body);
    assert.equal((await get("/users/a.b", { Accept: "text/html" })).body, body);
    for (const path of [
      "/missing.js",
      "/.env",
      "/%2e%2e/%2e%2e/release-1/dist/.env",
      "/../../release-1/dist/.env",
    ])
      assert.equal((await get(path)).status, 404, path);
  });

  test("a static site keeps a query, omits .html and refuses a POST", async () => {
    for (const query of ["?next=/", "?$top=1&a=%20?{env.HOME}"])
      assert.equal((await get(`/docs${query}`)).headers.location, `/docs/${query}`);
    assert.equal((await get("/about%20us?a")).body, "about");
    for (const path of ["/", "/api/orders"]) assert.equal((await post(path, "a")).status, 405);
  });

  test("static files follow the newest ready generation", async () => {
    const second = await publish(machine, spa, 2, version(2));
    for (const [state, expected] of [
      ["unready", "1"],
      ["ready", "2"],
      ["draining", "1"],
    ]) {
      await set(spa, { ...second, state }, "second");
      assert.equal((await get("/")).body[0], expected);
    }
    await set(undefined, {}, "second");
  });

  test("another machine serves the same static files", async () => {
    const other = testbed.open("four", {
      httpPort: { ...machine.options.http, host: "127.0.0.2" },
    });
    const remote = siteOn("files", () => other);
    await remote.set(spa, {
      ...(await publish(machine, spa, 2, {})),
      machine: "there",
      host: "192.0.2.1",
      filesAt: machine.options.http,
    });
    const { body, headers } = await remote.get("/orders/7", gzip);
    assert.equal(body, `2${page}`);
    assert.equal((await remote.get("/2.js", gzip)).isCompressed, await isNewCaddy());
    assert.equal((await remote.get("/orders/7", { "If-None-Match": headers.etag })).status, 304);
    assert.equal((await remote.get("/missing.js")).status, 404);
  });

  test("404.html answers with status 404 on every machine, unless there is a fallback", async () => {
    const site = { static: { "/": "dist" }, compress: true };
    const files = { ...version(4), "dist/404.html": page, "dist/a/b.html": "b" };
    const record = await publish(machine, site, 4, files);
    const other = testbed.open("five", { address: "127.0.0.3" });
    const remote = siteOn("files", () => other);
    await set(site, record);
    await remote.set(site, {
      ...record,
      machine: "there",
      host: "127.0.0.9",
      filesAt: machine.options.http,
    });
    for (const ask of [get, remote.get]) {
      for (const path of ["/missing", "/missing.js?a", "/a/"])
        for (const sent of [
          gzip,
          { Range: "bytes=0-9" },
          { "If-None-Match": "*" },
          { "If-Match": '"other"' },
          { "If-Modified-Since": "Fri, 01 Jan 2100 00:00:00 GMT" },
          { "If-Unmodified-Since": "Sat, 01 Jan 2000 00:00:00 GMT" },
        ]) {
          const { status, body, headers } = await ask(path, sent);
          assert.deepEqual([status, body === page, headers.etag], [404, true, undefined], path);
          assert.match(headers["content-type"], /^text\/html/);
        }
      const { status, headers } = await ask("/missing", gzip, { method: "HEAD" });
      assert.deepEqual([status, headers["content-length"]], [404, String(page.length)]);
      assert.equal((await ask("/a/b")).body, "b");
    }
    await set(spa, await publish(machine, spa, 5, files));
    const { status, body } = await get("/missing");
    assert.deepEqual([status, body], [200, `4${page}`]);
  });

  test("a static directory stands beside a process, which cannot name files", async () => {
    const site = { static: { "/static": "collected" } };
    const record = await publish(machine, site, 3, { "collected/app.css": "style" });
    await set(site, record);
    assert.equal((await get("/static/app.css")).body, "style");
    for (const path of ["/static/", "/static/missing"]) assert.equal((await get(path)).status, 404);
    for (const path of ["/statics", `/?Portal-Files=${record.files}`])
      assert.equal((await get(path)).body, page);
    await set(site, { ...record, files: "../release-3" });
    assert.notEqual((await get("/static/../collected/app.css")).body, "style");
  });
});

describe("proxies and maintenance", () => {
  const { set, get } = siteOn("cdn");

  test("only a trusted proxy can name the visitor", async () => {
    const seen = async (localAddress, sent) => {
      const headers = JSON.parse((await get("/headers", sent, { localAddress })).body);
      assert.doesNotMatch(Object.keys(headers).join(), /portal/);
      return ["x-forwarded-for", "x-real-ip", "x-forwarded-proto"].map((it) => headers[it]).join();
    };
    const forged = { "Portal-Forwarded-For": "192.0.2.9", "Portal-Forwarded-Proto": "https" };
    const claims = { "X-Forwarded-For": ["192.0.2.9", "192.0.2.1"], "X-Forwarded-Proto": "https" };
    await set({});
    assert.equal(await seen("127.0.0.2", claims), "127.0.0.2,127.0.0.2,http");
    await set({ trustedProxies: ["127.0.0.2/31"] });
    assert.equal(await seen("127.0.0.2", { ...claims, ...forged }), "192.0.2.1,192.0.2.1,https");
    assert.equal(await seen(host, { ...claims, ...forged }), `${host},${host},http`);
    const sent = { ...forged, "X-Forwarded-For": "192.0.2.1" };
    assert.equal(await seen("127.0.0.2", sent), "192.0.2.1,192.0.2.1,http");
  });

  test("maintenance answers with a page, also without an instance", async () => {
    const maintenance = "<p>Gleich zurück {env.HOME}";
    await set({}, { maintenance, state: "unready", generation: 0 }, "maintenance");
    for (const _ of ["running", "stopped"]) {
      const { status, headers, body } = await get("/");
      assert.deepEqual([status, headers["retry-after"], body], [503, "60", maintenance]);
      await set(undefined);
    }
    await set({});
    await set(undefined, {}, "maintenance");
    assert.equal((await get("/")).status, 200);
  });
});

test("no setting has caused a reload", () => assert.equal(machine.reloads, 2));

test("the configuration of 0.4.0 hides no cut, and is replaced for a 404 page", async () => {
  const old = testbed.open("six", { address: "127.0.0.4" });
  const { set, get } = siteOn("files", () => old);
  await set({ compress: true });
  await old.admin.load(caddyConfig(asSeenByCaddy(old.options), [], false, "rules", "0.4.0"));
  await old.restartAgent();
  await old.reports("files");
  assert.equal(old.reloads > 1, await isNewCaddy());
  assert.equal((await get("/halves", gzip)).isCompressed, await isNewCaddy());
  await assert.rejects(get("/cut", gzip));
  const site = { static: { "/": "dist" } };
  await set(site, await publish(old, site, 1, { "dist/404.html": "gone" }));
  await retry(async () => assert.equal((await get("/missing")).body, "gone"));
});

test("a name with a certificate redirects, and keeps the path and query", async () => {
  const site = { domains: ["bare.example"], redirects: ["www.bare.example"] };
  await siteOn("bare").set(site);
  const [path, { port }] = ["//a%20b?c={env.HOME}", machine.options.https];
  const headers = { Host: `www.bare.example:${port}` };
  const ca = testbed.pebble.root;
  const ask = () => read(https.get({ host, port, path, headers, ca, agent: false }));
  const { status, headers: sent } = await retry(ask);
  assert.deepEqual([status, sent.location], [308, `https://bare.example:${port}${path}`]);
});

async function read(request) {
  const [response] = await once(request, "response");
  const { statusCode: status, headers } = response;
  const bytes = await buffer(response);
  assert.doesNotMatch(Object.keys(headers).join(), /portal/, "an internal header has leaked");
  const body = String(headers["content-encoding"] ? gunzipSync(bytes) : bytes);
  return { status, headers, body, isCompressed: "content-encoding" in headers };
}

/** Returns functions that run the worker `name` under NAME.example, and request its pages. */
function siteOn(name, getMachine = () => machine) {
  const open = (path, headers, more) =>
    http.get({
      ...getMachine().options.http,
      path,
      agent: false,
      headers: { Host: `${name}.example`, ...headers },
      ...more,
    });
  return {
    open,
    /** Sends the body in chunks. */
    post(path, body) {
      const headers = { Host: `${name}.example` };
      const agent = new http.Agent({ keepAlive: true });
      const request = http.request({
        ...getMachine().options.http,
        method: "POST",
        path,
        headers,
        agent,
      });
      request.write(body);
      return read(request.end()).finally(() => agent.destroy());
    },
    get: (...request) => read(open(...request)),
    async set(site, more, id = name) {
      const record = { port: app.address().port, ...more };
      record.site = { domains: [`http://${name}.example`], ...site };
      await getMachine().set(name, site && record.site.domains[0], record, id);
      await getMachine().reports(name);
    },
  };
}

/** Publishes a release with these files as the agent does, and returns the fields of its record. */
async function publish({ options: { dataFolder } }, site, generation, files) {
  const release = join(dataFolder, `release-${generation}`);
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(release, name)), { recursive: true });
    writeFileSync(join(release, name), content);
  }
  const order = { worker: "files", slot: "0", generation, spec: { site } };
  const staging = new ReleaseFiles(join(dataFolder, "releases"), {
    ...realReleaseSystem,
    log: silentLogger,
  });
  await new PublicFiles(dataFolder, staging, realReleaseSystem).publish(order, release);
  return { generation, files: publicNameOf(order) };
}
