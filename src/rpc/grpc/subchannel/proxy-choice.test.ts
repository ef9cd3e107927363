import http from "node:http";
import net from "node:net";
import { expect, it } from "vitest";
import { makeCertificate } from "../../../store/peer/testing/certificates.ts";
import { type Endpoint, parseTargets } from "../target.ts";
import { listenOnLoopback, never, openText, serveText } from "../testing/loopback.ts";
import { ProxyChoice } from "./proxy-choice.ts";

const https_proxy = "proxy.test:3128";

it.each([
  ["api.shop.test:1", {}, false],
  ["api.shop.test:1", { HTTPS_PROXY: https_proxy }, true],
  ["api.shop.test:1", { https_proxy: "socks5://proxy.test" }, false],
  ["api.shop.test:1", { https_proxy: "http://ann:12/34@proxy.test" }, false],
  ["api.shop.test:1", { https_proxy, no_proxy: "a, .SHOP.test" }, false],
  ["api.shop.test:1", { https_proxy, no_proxy: "hop.test,shop.test:2," }, true],
  ["api.shop.test:1", { https_proxy, NO_PROXY: "*" }, false],
  ["api.shop.test:1", { https_proxy, no_proxy: "*", no_grpc_proxy: "other" }, true],
  ["192.0.2.9:1", { https_proxy, no_proxy: "192.0.2.0/24" }, false],
  ["[2001:db8::1]:1", { https_proxy, no_proxy: "2001:db8::1" }, false],
  ["localhost:1", { https_proxy }, false],
  ["localhost:1", { grpc_proxy: https_proxy }, true],
  ["unix:socket", { grpc_proxy: https_proxy }, false],
])("target %s with environment %j is proxied: %s", (target, environment, isProxied) => {
  const endpoint = parseTargets(target)[0] as Endpoint;
  expect(new ProxyChoice(undefined, environment).covers(endpoint)).toBe(isProxied);
  expect(new ProxyChoice(false, environment).covers(endpoint)).toBe(false);
});

/**
 * Starts a CONNECT proxy that tunnels every host to one port. It requires the user "ann" with the
 * password "p@ss".
 */
async function startProxy(port: number) {
  const asked: unknown[] = [];
  const server = http.createServer().on("connect", ({ url, headers }, socket) => {
    asked.push(url);
    if (headers["proxy-authorization"] !== `Basic ${btoa("ann:p@ss")}`) {
      socket.end("HTTP/1.1 407 Who Are You\r\n\r\n");
      return;
    }
    socket.write("HTTP/1.1 200 OK\r\n\r\n");
    socket.pipe(net.connect(port, "127.0.0.1").on("error", () => {})).pipe(socket);
  });
  return { asked, address: await listenOnLoopback(server) };
}

it("lets the proxy resolve the name, and reports a refusal without the password", async () => {
  const server = await serveText();
  const { asked, address } = await startProxy(server.listener.port);
  const call = (target: string, login: string) => {
    const environment = { https_proxy: `http://${login}@${address}` };
    return openText(
      target,
      {},
      { environment, hostNames: { addressesOf: never, namesOf: never } },
    ).client.one("x");
  };
  expect(await call("shop.test", "ann:p%40ss")).toBe("x");
  expect(asked).toEqual(["shop.test:443"]);
  await expect(call("shop.test", "ann:wrong")).rejects.toThrow(
    `proxy ${address} (from https_proxy): it answered 407`,
  );
  expect(await call(server.address, "ann:wrong")).toBe("x");
  expect(() => openText(server.address, { proxy: "socks5://a" })).toThrow("proxy option");
});

it("runs TLS through the tunnel and verifies the certificate against the target", async () => {
  const tls = await makeCertificate("server");
  const server = await serveText({}, {}, { tls });
  const { asked, address } = await startProxy(server.listener.port);
  const options = { proxy: `ann:p%40ss@${address}`, tls: { ca: tls.cert } };
  expect(await openText(server.address, options).client.one("x")).toBe("x");
  expect(asked).toEqual([server.address]);
  for (const other of ["shop.test", "127.0.0.2"]) {
    await expect(openText(other, options).client.one("x")).rejects.toThrow("does not match");
  }
});
