// The peer port and Transfer accept headers as long as the client port does, with and without TLS.

import net from "node:net";
import { text } from "node:stream/consumers";
import tls from "node:tls";
import { expect, onTestFinished, test } from "vitest";
import { silentLogger as log } from "../src/base/log/logger.ts";
import { openTransferServer } from "../src/cli/server/transfer-server.ts";
import { Portal } from "../src/portal.ts";
import { TestAuthority } from "../src/store/config/testing/test-authority.ts";
import { PeerListener } from "../src/store/peer/peer-listener.ts";

const host = "127.0.0.1";
const authority = await TestAuthority.create("authority");
const { cert, key } = await authority.issue("server");

const servers = {
  async "the peer port"(isSecure: boolean) {
    const secure = isSecure ? { options: { cert, key } } : undefined;
    const listener = await PeerListener.open({ host, tls: secure, server: undefined, log });
    onTestFinished(() => listener.close());
    return listener.port;
  },
  async Transfer(isSecure: boolean) {
    const portal = await Portal.start({ memory: true });
    onTestFinished(() => portal.close());
    const secure = isSecure ? { cert, key } : undefined;
    const options = { host, port: 0, tls: secure, hosts: [], hasDashboard: false };
    const server = await openTransferServer(options, { client: portal.client, log });
    onTestFinished(() => server.close());
    return Number(new URL(server.url).port);
  },
};

test.each([
  ["the peer port", false],
  ["the peer port", true],
  ["Transfer", false],
  ["Transfer", true],
] as const)(
  "%s accepts 1 MiB of headers, and limits how many such requests it buffers (TLS: %s)",
  async (name, isSecure) => {
    const port = await servers[name](isSecure);
    const send = (bytes: number, end = "") => {
      const socket = isSecure
        ? tls.connect({ host, port, ca: authority.cert })
        : net.connect(port, host);
      const head = `GET /none HTTP/1.1\r\nhost: ${host}\r\nconnection: close\r\ncookie: `;
      socket.on("error", () => {}).write(head + "a".repeat(bytes) + end);
      return socket;
    };
    const ask = (bytes: number) => text(send(bytes, "\r\n\r\n"));
    expect(await ask(2_000_000)).toMatch(/ 431 .*larger than 1 MiB/s);
    const unfinished = Array.from({ length: 80 }, () => send(1_000_000));
    // The connection reset may arrive before the 503 response.
    const first = await Promise.race(unfinished.map((socket) => text(socket).catch(String)));
    expect(first).toMatch(/ 503 |ECONNRESET|EPIPE/);
    for (const socket of unfinished) socket.destroy();
    await expect.poll(() => ask(1_000_000)).toContain(" 404 ");
  },
);

test("a rejection is sent before the TLS connection closes", async () => {
  const port = await servers["the peer port"](true);
  const socket = tls.connect({ host, port, ca: authority.cert });
  // The invalid byte arrives in the server's second read, while it is still sending session tickets.
  socket.write(`GET /none HTTP/1.1\r\ncookie: ${"a".repeat(70_000)}\0`);
  expect(await text(socket)).toContain(" 400 ");
});
