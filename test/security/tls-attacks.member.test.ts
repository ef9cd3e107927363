// Attacks a TLS port without a client certificate, using abandoned handshakes, repeated
// renegotiation and plaintext. None of these may block other clients.
import tls from "node:tls";
import { afterAll, beforeAll, expect, test } from "vitest";
import { AuthFixture, type Caller } from "../../src/store/server/testing/auth-fixture.ts";
import { isShort } from "../support/length.ts";
import { unqueuedNow } from "./bystander.ts";
import { openSocket } from "./raw-client.ts";

/** The start of a ClientHello whose record header declares 512 bytes. */
const partialClientHello = Buffer.from([
  0x16, 0x03, 0x01, 0x02, 0x00, 0x01, 0x00, 0x01, 0xfc, 0x03, 0x03,
]);
const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

let fixture: AuthFixture;
let caller: Caller;
let port: number;
beforeAll(async () => {
  const url = "https://127.0.0.1:0";
  fixture = await AuthFixture.start({
    "listen-client-urls": url,
    "advertise-client-urls": url,
    "auto-tls": "true",
  });
  port = Number(new URL(fixture.url).port);
  caller = fixture.caller({}, { tls: { rejectUnauthorized: false } });
});
afterAll(() => fixture.close());

test("abandoned handshakes do not block other clients", async () => {
  const sockets = Array.from({ length: 400 }, () => openSocket(port));
  for (const [i, { socket }] of sockets.entries())
    if (i % 2 === 0) socket.write(partialClientHello);
  await Promise.all(sockets.map(({ connected }) => connected));
  expect(await caller.put("a")).toBe("ok");
  const another = fixture.caller({}, { tls: { rejectUnauthorized: false } });
  expect(await another.get("a")).toBe("ok");
  for (const { socket } of sockets) socket.destroy();
});

test.skipIf(isShort)("abandoned handshakes are closed after ten seconds", async () => {
  const startedMs = unqueuedNow(process.pid);
  const sockets = [openSocket(port), openSocket(port)];
  sockets[0]?.socket.write(partialClientHello);
  await Promise.all(sockets.map(({ closed }) => closed));
  expect(unqueuedNow(process.pid) - startedMs).toBeLessThan(25_000);
});

test("a plaintext request is closed without an HTTP response", async () => {
  const { socket, closed, received } = openSocket(port);
  socket.write("GET /health HTTP/1.1\r\nhost: a\r\n\r\n");
  await closed;
  expect(received()).not.toContain("health");
  expect(received()).not.toContain("true");
});

test("a client cannot renegotiate TLS repeatedly", async () => {
  const options = { port, host: "127.0.0.1", rejectUnauthorized: false } as const;
  const socket = tls.connect({ ...options, maxVersion: "TLSv1.2", ALPNProtocols: ["http/1.1"] });
  socket.on("error", () => {});
  await new Promise<void>((resolve) => socket.once("secureConnect", () => resolve()));
  let renegotiations = 0;
  for (let i = 0; i < 20 && !socket.destroyed; i++) {
    const done = new Promise<boolean>((resolve) => {
      socket.once("close", () => resolve(false));
      const hasStarted = socket.renegotiate({}, (error) => resolve(error === null));
      if (!hasStarted) resolve(false);
    });
    const succeeded = await Promise.race([done, sleep(500).then(() => false)]);
    if (succeeded) renegotiations++;
    else break;
  }
  expect(renegotiations).toBeLessThanOrEqual(3);
  socket.destroy();
  expect(await caller.put("b")).toBe("ok");
});

test("TLS versions before 1.2 are rejected", async () => {
  const options = { port, host: "127.0.0.1", rejectUnauthorized: false, ciphers: "ALL@SECLEVEL=0" };
  const socket = tls.connect({ ...options, minVersion: "TLSv1", maxVersion: "TLSv1.1" });
  const error = await new Promise((resolve) => {
    socket.once("error", resolve);
    socket.once("secureConnect", () => resolve(undefined));
  });
  expect(error).toBeInstanceOf(Error);
  socket.destroy();
});
