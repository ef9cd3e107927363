// An HTTP server stands in for Caddy. test/deploy/restore-failures.test.mjs covers TLS with the real one.

import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import type { CaddyConfig } from "./caddy-config.ts";
import { probeDomain } from "./probe-domain.ts";

const probe = (config: CaddyConfig | undefined, host: string, scheme: "http" | "https" = "http") =>
  probeDomain({ config: async () => config }, { host, scheme, address: `${scheme}://${host}` });

test("a domain answers with any status below 500, without DNS and without a whole body", async () => {
  const server = createServer(({ headers }, response) =>
    response.writeHead(headers.host === "shop.invalid" ? 404 : 503).write("endless"),
  );
  onTestFinished(() => void server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const listen = [`:${(server.address() as AddressInfo).port}`];
  const config = { apps: { http: { servers: { http: { listen } } } } };
  expect(await probe(config, "shop.invalid")).toEqual({});
  expect(await probe(config, "blog.invalid")).toEqual({ problem: "answers with status 503" });
  expect((await probe(config, "shop.invalid", "https")).problem).toContain("Caddy's configuration");
  expect((await probe(undefined, "shop.invalid")).problem).toContain("apt install caddy");
});
