// Tests client TLS over real sockets: which clients are admitted, and how changed files take
// effect.

import { writeFileSync } from "node:fs";
import { copyFile, mkdtemp, readFile, rename, rm, writeFile } from "node:fs/promises";
import http from "node:http";
import https from "node:https";
import { tmpdir } from "node:os";
import { join } from "node:path";
import tls from "node:tls";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { disableTimeouts } from "../../../test/support/disable-timeouts.ts";
import { ignoreStalls } from "../../../test/support/ignore-stalls.ts";
import { silentConnection } from "../../../test/support/silent-connection.ts";
import { createLogger } from "../../base/log/logger.ts";
import type { FlagName } from "../config/flags/flag-table.ts";
import { buildServerConfig } from "../config/server-config.ts";
import { TestAuthority, type TestPair } from "../config/testing/test-authority.ts";
import { type RunningServer, startServer } from "./start-server.ts";

let folder: string;
let authority: TestAuthority;
let stranger: TestAuthority;
let serverPair: TestPair;
let client: TestPair;
let other: TestPair;
const servers: RunningServer[] = [];
const lines: string[] = [];

// A stall during a periodic check of the files would make a handshake skip its own check.
ignoreStalls();

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), "portal-client-tls-"));
  [authority, stranger] = await Promise.all([
    TestAuthority.create("authority"),
    TestAuthority.create("stranger"),
  ]);
  serverPair = await authority.issue("server");
  client = await authority.issue("client", ["client.host"]);
  other = await authority.issue("other", ["other.host"]);
});

afterEach(async () => {
  lines.length = 0;
  await Promise.all(servers.splice(0).map((server) => server.close()));
});

afterAll(() => rm(folder, { recursive: true }));

const path = (name: string): string => join(folder, name);

type Flags = Partial<Record<FlagName, string>>;

/** Starts a member on a free port with the test certificate and any additional flags. */
async function start(flags: Flags): Promise<RunningServer> {
  await writeFile(path("cert.pem"), serverPair.cert);
  await writeFile(path("key.pem"), serverPair.key);
  await writeFile(path("ca.pem"), authority.cert);
  const usual: Flags = {
    "data-dir": path("data"),
    "listen-client-urls": "https://127.0.0.1:0",
    "cert-file": path("cert.pem"),
    "key-file": path("key.pem"),
  };
  const texts = new Map(Object.entries({ ...usual, ...flags }) as [FlagName, string][]);
  const write = (line: string): void => void lines.push(line);
  const log = createLogger({ level: "info", format: "json", write, now: () => 0 });
  const { config } = buildServerConfig("portal", texts);
  const server = await startServer(config, log, { memory: true });
  servers.push(server);
  return server;
}

const mutual: Flags = {
  get "trusted-ca-file"() {
    return path("ca.pem");
  },
  "client-cert-auth": "true",
};

type HandshakeOptions = tls.ConnectionOptions;

/**
 * Connects and sends a request. Returns the ALPN protocol ("h2", "http/1.1" or "none") if the
 * server responds, or else the reason for the failure.
 */
function handshake(
  url: string,
  pair: Partial<TestPair>,
  options: HandshakeOptions = {},
): Promise<string> {
  const { protocol, hostname, port } = new URL(url);
  const place =
    protocol === "unixs:" ? { path: url.slice(8) } : { host: hostname, port: Number(port) };
  const { cert, key } = pair;
  return new Promise((resolve) => {
    const socket = tls.connect({
      ...place,
      ca: authority.cert,
      ...(cert ? { cert, key } : {}),
      ALPNProtocols: ["h2"],
      checkServerIdentity: () => undefined,
      ...options,
    });
    const end = (text: string): void => {
      socket.destroy();
      resolve(text);
    };
    // Send the HTTP/2 preface or a request. Only an admitted client gets a response.
    socket.on("secureConnect", () => {
      if (socket.alpnProtocol === "h2") {
        socket.write("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0");
      } else {
        socket.write("GET /livez HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
      }
    });
    socket.on("data", () => end(socket.alpnProtocol || "none"));
    socket.on("error", (error: NodeJS.ErrnoException) => end(error.code ?? error.message));
    socket.on("close", () => end("closed"));
  });
}

function rejections(): string[] {
  return lines
    .map((line) => JSON.parse(line) as { msg: string; error: string })
    .filter(({ msg }) => msg === "rejected connection on client endpoint")
    .map(({ error }) => error);
}

test("serves HTTP/2 by ALPN, and HTTP/1.1 with or without ALPN, on one port", async () => {
  const [url = ""] = (await start({})).clientUrls;
  expect(await handshake(url, {})).toBe("h2");
  expect(await handshake(url, {}, { ALPNProtocols: ["h2", "http/1.1"] })).toBe("h2");
  expect(await handshake(url, {}, { ALPNProtocols: ["http/1.1"] })).toBe("http/1.1");
  expect(await handshake(url, {}, { ALPNProtocols: [] })).toBe("none");
});

test.each(["0", "1"])(
  "admits only certificates signed by the trusted CA, and logs rejections (%s I/O threads)",
  async (threads) => {
    const [url = ""] = (await start({ ...mutual, "io-threads": threads })).clientUrls;
    expect(await handshake(url, client)).toBe("h2");
    expect(await handshake(url, {})).not.toBe("h2");
    expect(await handshake(url, await stranger.issue("client"))).not.toBe("h2");
    await expect
      .poll(rejections)
      .toEqual([
        expect.stringMatching(/^tls: peer did not return a certificate/),
        expect.stringMatching(/^tls: failed to verify certificate/),
      ]);
  },
);

test("admits only the allowed host names or common names", async () => {
  const names = { "client-cert-allowed-hostname": "a.host,client.host" };
  const [byHost = ""] = (await start({ ...mutual, ...names })).clientUrls;
  expect(await handshake(byHost, client)).toBe("h2");
  expect(await handshake(byHost, other)).not.toBe("h2");
  const [byName = ""] = (await start({ ...mutual, "client-cert-allowed-cn": "other" })).clientUrls;
  expect(await handshake(byName, other)).toBe("h2");
  for (const ALPNProtocols of [["h2"], ["http/1.1"], []]) {
    expect(await handshake(byName, client, { ALPNProtocols })).not.toBe(ALPNProtocols[0] ?? "none");
  }
  expect(rejections()).toEqual(Array(4).fill("client certificate authentication failed"));
});

test.each(["0", "1"])(
  "rejects a revoked certificate over HTTP/2 and HTTP/1.1 as soon as the list changes (%s I/O threads)",
  async (threads) => {
    await writeFile(path("crl"), await authority.revoke(other.serial));
    const [url = ""] = (
      await start({ ...mutual, "io-threads": threads, "client-crl-file": path("crl") })
    ).clientUrls;
    expect(await handshake(url, client)).toBe("h2");
    expect(await handshake(url, other)).not.toBe("h2");
    expect(await handshake(url, other, { ALPNProtocols: ["http/1.1"] })).not.toBe("http/1.1");
    expect(rejections()[0]).toBe(
      `transport: certificate serial ${other.serial.replace(/^0+/, "")} revoked`,
    );
    await writeFile(path("crl"), await authority.revoke(client.serial));
    expect(await handshake(url, client)).not.toBe("h2");
    expect(await handshake(url, other)).toBe("h2");
  },
);

test("does not resume TLS sessions, which would skip the revocation check", async () => {
  await writeFile(path("crl"), await authority.revoke());
  const [url = ""] = (await start({ ...mutual, "client-crl-file": path("crl") })).clientUrls;
  const { hostname: host, port } = new URL(url);
  for (const maxVersion of ["TLSv1.2", "TLSv1.3"] as const) {
    const { cert, key } = client;
    const options = { host, port: Number(port), ca: authority.cert, cert, key, maxVersion };
    let session: Buffer | undefined;
    const once = (): Promise<boolean> =>
      new Promise((resolve, reject) => {
        const socket = tls.connect({ ...options, ...(session && { session }) });
        socket.on("session", (one) => {
          session = one;
        });
        socket.on("error", reject);
        let isReused = false;
        socket.on("secureConnect", () => {
          isReused = socket.isSessionReused();
          socket.end("GET /livez HTTP/1.1\r\nHost: a\r\n\r\n");
        });
        socket.on("close", () => resolve(isReused));
        socket.resume();
      });
    await once();
    expect(await once(), maxVersion).toBe(false);
  }
});

test("reloads certificates, CAs and keys without a restart, and ignores half-written files", async () => {
  const [url = ""] = (await start(mutual)).clientUrls;
  const renewed = await stranger.issue("renewed");
  const guest = await stranger.issue("guest");
  const servedBy = async (pair: TestPair) =>
    (await handshake(url, client, { ca: pairCa(pair) })) === "h2";
  const pairCa = (pair: TestPair): string => (pair === renewed ? stranger : authority).cert;
  expect(await handshake(url, guest)).not.toBe("h2");
  const held = await keepOpen(url);

  // Write the bundle in two steps: first truncated inside the second CA, then complete.
  const bundle = authority.cert + stranger.cert;
  // Write synchronously, or the member might see an empty file and log a second warning.
  writeFileSync(path("ca.pem"), bundle.slice(0, -60));
  expect(await handshake(url, guest)).not.toBe("h2");
  expect(await handshake(url, client)).toBe("h2");
  expect(await handshake(url, client)).toBe("h2");
  expect(lines.filter((line) => line.includes("kept the old certificates"))).toHaveLength(1);
  await writeFile(path("ca.pem"), bundle);
  expect(await handshake(url, guest)).toBe("h2");

  // Replace the certificate first. It does not match the old key, so the old pair stays in use.
  await writeFile(path("cert.pem"), renewed.cert);
  expect(await servedBy(serverPair)).toBe(true);
  await writeFile(path("next.pem"), renewed.key);
  await rename(path("next.pem"), path("key.pem"));
  expect(await servedBy(renewed)).toBe(true);
  expect(await servedBy(serverPair)).toBe(false);

  // Remove a CA from the bundle.
  await writeFile(path("ca.pem"), authority.cert);
  expect(await handshake(url, guest, { ca: stranger.cert })).not.toBe("h2");
  expect(await handshake(url, client, { ca: stranger.cert })).toBe("h2");
  expect(await held()).toContain("200 OK");
});

test("reloads the CAs of a listener on an I/O thread", async () => {
  const [url = ""] = (await start({ ...mutual, "io-threads": "1" })).clientUrls;
  const guest = await stranger.issue("guest");
  expect(await handshake(url, guest)).not.toBe("h2");
  writeFileSync(path("ca.pem"), stranger.cert);
  await expect.poll(() => handshake(url, guest)).toBe("h2");
  expect(await handshake(url, client)).not.toBe("h2");
});

/** Opens a connection and returns a function that sends one more request over it. */
async function keepOpen(url: string): Promise<() => Promise<string>> {
  const { hostname: host, port } = new URL(url);
  const { cert, key } = client;
  const socket = tls.connect({ host, port: Number(port), ca: authority.cert, cert, key });
  await new Promise((resolve) => socket.once("secureConnect", resolve));
  const ask = (): Promise<string> =>
    new Promise((resolve, reject) => {
      socket.once("data", (chunk) => resolve(String(chunk)));
      socket.once("error", reject);
      socket.write("GET /livez HTTP/1.1\r\nHost: a\r\n\r\n");
    });
  await ask();
  return async () => {
    const answer = await ask();
    socket.destroy();
    return answer;
  };
}

test("enforces the configured TLS versions and cipher suites", async () => {
  const suites = { "cipher-suites": "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384" };
  const [narrow = ""] = (await start(suites)).clientUrls;
  const with12 = (ciphers: string): HandshakeOptions => ({ maxVersion: "TLSv1.2", ciphers });
  expect(await handshake(narrow, {}, with12("ECDHE-ECDSA-AES256-GCM-SHA384"))).toBe("h2");
  expect(await handshake(narrow, {}, with12("ECDHE-ECDSA-AES128-GCM-SHA256"))).not.toBe("h2");
  expect(await handshake(narrow, {}, { minVersion: "TLSv1.3" })).toBe("h2");
  const [only13 = ""] = (await start({ "tls-min-version": "TLS1.3" })).clientUrls;
  expect(await handshake(only13, {}, { maxVersion: "TLSv1.2" })).not.toBe("h2");
  expect(await handshake(only13, {})).toBe("h2");
  const [only12 = ""] = (await start({ "tls-max-version": "TLS1.2" })).clientUrls;
  expect(await handshake(only12, {}, { minVersion: "TLSv1.3" })).not.toBe("h2");
  expect(await handshake(only12, {})).toBe("h2");
  const [usual = ""] = (await start({})).clientUrls;
  expect(await handshake(usual, {}, { minVersion: "TLSv1.1", maxVersion: "TLSv1.1" })).not.toBe(
    "h2",
  );
});

test.each(["0", "1"])(
  "serves http and https on a shared port, alongside unix and unixs sockets (%s I/O threads)",
  async (threads) => {
    const port = await freePort();
    const unix = path("plain.sock");
    const unixs = path("secure.sock");
    const urls = [
      `http://127.0.0.1:${port}`,
      `https://127.0.0.1:${port}`,
      `unix://${unix}`,
      `unixs://${unixs}`,
      "http://127.0.0.1:0",
    ];
    const server = await start({
      ...mutual,
      "io-threads": threads,
      "listen-client-urls": urls.join(","),
    });
    const bound = server.clientUrls;
    expect(bound.slice(0, -1).every((url) => !url.endsWith(":0"))).toBe(true);
    expect(await handshake(`https://127.0.0.1:${port}`, client)).toBe("h2");
    expect(await handshake(`https://127.0.0.1:${port}`, {})).not.toBe("h2");
    expect(await get({ port })).toContain("ok");
    expect(await get({ socketPath: unix })).toContain("ok");
    expect(await handshake(`unixs://${unixs}`, client)).toBe("h2");
    const alone = bound.find((url) => url.startsWith("http:") && !url.endsWith(`:${port}`)) ?? "";
    expect(await get({ port: new URL(alone).port })).toContain("ok");
    expect(await handshake(alone.replace("http:", "https:"), client)).not.toBe("h2");
  },
);

test("a silent connection on a shared http and https port does not block shutdown", async () => {
  const port = await freePort();
  const urls = `http://127.0.0.1:${port},https://127.0.0.1:${port}`;
  await start({ "listen-client-urls": urls });
  disableTimeouts();
  const { accepted, closed } = await silentConnection(port);
  await servers.splice(0)[0]?.close();
  expect(accepted.destroyed).toBe(true);
  await closed;
});

test("logs a client that disconnects during the handshake, and releases the port on close", async () => {
  const port = await freePort();
  for (const urls of [
    `https://127.0.0.1:${port}`,
    `http://127.0.0.1:${port},https://127.0.0.1:${port}`,
  ]) {
    await start({ "listen-client-urls": urls });
    await handshake(`https://127.0.0.1:${port}`, {}, { ca: stranger.cert });
    await expect.poll(() => rejections().at(-1)).toMatch(/^EOF: the other end may not accept/);
    expect(lines.join()).toContain('"remote-addr":"127.0.0.1:');
    await servers.splice(0)[0]?.close();
    lines.length = 0;
  }
});

test("applies the same TLS rules to separate gRPC and HTTP listeners", async () => {
  await writeFile(path("crl2"), await authority.revoke(other.serial));
  const port = await freePort();
  const pages = `https://127.0.0.1:${port}`;
  const flags = { "listen-client-http-urls": pages, "client-crl-file": path("crl2") };
  const [grpc = ""] = (await start({ ...mutual, ...flags })).clientUrls;
  for (const url of [grpc, pages]) {
    expect(await handshake(url, client), url).toBe("h2");
    expect(await handshake(url, other), url).not.toBe("h2");
  }
  const { cert, key } = client;
  const secure = { ca: authority.cert, cert, key };
  expect(await get({ port, ...secure })).toContain("ok");
  expect(await get({ port: new URL(grpc).port, ...secure })).toContain("404");
});

test("reuses a generated certificate, and regenerates it if the key is missing", async () => {
  const flags = { "auto-tls": "true", "cert-file": "", "key-file": "" };
  const file = path("data/fixtures/client/cert.pem");
  await start(flags);
  const first = await readFile(file, "utf8");
  const [url = ""] = (await start(flags)).clientUrls;
  expect(await readFile(file, "utf8")).toBe(first);
  expect(await handshake(url, {}, { ca: first })).toBe("h2");
  await copyFile(file, path("lost"));
  await rm(path("data/fixtures/client/key.pem"));
  await start(flags);
  expect(await readFile(file, "utf8")).not.toBe(first);
});

/** Requests /livez and returns the status and body. */
function get(options: https.RequestOptions): Promise<string> {
  const ask = options.ca === undefined ? http.get : https.get;
  const where = { host: "127.0.0.1", path: "/livez", agent: false, ...options } as const;
  return new Promise((resolve, reject) => {
    const request = ask(where, (response) => {
      let text = `${response.statusCode} `;
      response.on("data", (chunk) => {
        text += chunk;
      });
      response.on("end", () => resolve(text));
    });
    request.on("error", reject);
  });
}

async function freePort(): Promise<number> {
  const server = http.createServer();
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const { port } = server.address() as { port: number };
  await new Promise((resolve) => server.close(resolve));
  return port;
}
