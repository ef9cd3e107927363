// A program that never closes its channels stays alive exactly as long as it waits for something.
// Node exits with code 13 if nothing keeps a top-level `await` alive.

import { execFile } from "node:child_process";
import net from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { expect, it } from "vitest";
import { makeCertificate } from "../../../store/peer/testing/certificates.ts";
import { listenOnLoopback, serveText } from "../testing/loopback.ts";

const program = `
  import { Channel } from "portal-kv/grpc";
  const [up, secure, silent, closing] = process.argv.slice(1);
  const say = (promise) => promise.then(() => "ok", (error) => error.code).then((text) => console.log(String(text)));
  const ask = (channel, options) => say(channel.rawUnary("/test.Text/One", Buffer.alloc(0), options));
  const patient = { waitForReady: true, timeoutMs: 100 };
  const channel = new Channel(up, { keepalive: { timeMs: 60000, permitWithoutStream: true } });
  await ask(channel, { timeoutMs: 3600000 });
  await ask(channel);
  await ask(new Channel(secure, { tls: { rejectUnauthorized: false } }));
  await ask(new Channel(silent, { tls: {}, connectTimeoutMs: Infinity }), patient);
  await ask(new Channel([closing, silent], { balancer: "round_robin" }), patient);
  await ask(channel, { ...patient, credentials: () => new Promise(() => {}) });
  const unread = channel.rawStream("/test.Text/Both", { onHeaders() {} });
  unread.pause();
  unread.halfClose();
  const other = new Channel(up);
  await say(other.waitForReady());
  await say(other.close(Infinity));
`;

it("keeps the process alive for calls and waits, but not for idle, connecting or failing channels", async () => {
  const addresses = [
    (await serveText({ one: () => sleep(50, "") })).address,
    (await serveText({}, {}, { tls: await makeCertificate("server") })).address,
    await listenOnLoopback(net.createServer()),
    await listenOnLoopback(net.createServer((socket) => socket.destroy())),
  ];
  const words = ["--input-type=module", "--eval", program, ...addresses];
  const { stdout } = await promisify(execFile)(process.execPath, words, { env: {} });
  expect(stdout.trim().split("\n")).toEqual(["ok", "ok", "ok", "4", "4", "4", "ok", "ok"]);
});
