import { once } from "node:events";
import http from "node:http";
import net from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { type DialTarget, dial, withDial } from "./dial.ts";

/** Dials with fake sockets that connect or fail under the test's control. */
function dialling(addresses: string[], signal?: AbortSignal) {
  const sockets = new Map<string | undefined, net.Socket>();
  const connect = (target: DialTarget) => {
    const socket = new net.Socket();
    sockets.set((target as net.TcpNetConnectOpts).host, socket);
    return socket;
  };
  const world = { addressesOf: async () => addresses, connect };
  const fail = async (address: string, code: string) => {
    await expect.poll(() => sockets.has(address)).toBe(true);
    sockets.get(address)?.emit("error", Object.assign(new Error(code), { code }));
  };
  return { sockets, fail, result: dial({ host: "member.test", port: 1 }, signal, world) };
}

test("keeps a slow attempt open while trying other addresses, alternating the families", async () => {
  const { sockets, fail, result } = dialling(["127.0.0.2", "127.0.0.3", "::1"]);
  await fail("::1", "ENETUNREACH");
  expect([...sockets.keys()]).toEqual(["127.0.0.2", "::1", "127.0.0.3"]);
  sockets.get("127.0.0.2")?.emit("connect");
  expect(await result).toBe(sockets.get("127.0.0.2"));
  expect((await result).destroyed).toBe(false);
  expect(sockets.get("127.0.0.3")?.destroyed).toBe(true);
});

test("reports the error of the reachable address if all attempts fail", async () => {
  const { fail, result } = dialling(["::1", "127.0.0.2"]);
  await fail("::1", "ENETUNREACH");
  await fail("127.0.0.2", "ECONNREFUSED");
  await expect(result).rejects.toThrow("ECONNREFUSED");
});

test("aborting closes every attempt", async () => {
  const controller = new AbortController();
  const { sockets, result } = dialling(["::1", "127.0.0.2"], controller.signal);
  await expect.poll(() => sockets.size).toBe(2);
  controller.abort(new Error("enough"));
  await expect(result).rejects.toThrow("enough");
  expect([...sockets.values()].map((one) => one.destroyed)).toEqual([true, true]);
});

test("an HTTP agent connects to a name, and destroying it aborts pending attempts", async () => {
  const server = http.createServer((_, response) => response.end()).listen(0, "127.0.0.1");
  onTestFinished(() => void server.close());
  await once(server, "listening");
  const url = `http://localhost:${(server.address() as net.AddressInfo).port}`;
  const agent = withDial(new http.Agent(), 60_000);
  expect((await once(http.get(url, { agent }), "response"))[0].resume().statusCode).toBe(200);
  const late = once(http.get(url, { agent }), "response");
  agent.destroy();
  await expect(late).rejects.toThrow(/abort/);
});
