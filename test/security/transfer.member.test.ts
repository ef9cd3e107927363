// Transfer has its own credentials for a cluster with authentication. It must never use them on
// behalf of a caller.
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import fastify from "fastify";
import { expect, test } from "vitest";
import { Client } from "../../src/client/index.ts";
import { ClientStore } from "../../src/scheduler/shared/store/client-store.ts";
import { transferRoutes } from "../../src/scheduler/transfer/rest/routes.ts";
import { TestAuthority } from "../../src/store/config/testing/test-authority.ts";
import { AuthFixture } from "../../src/store/server/testing/auth-fixture.ts";

test("unauthenticated callers do not act as the user in Transfer's certificate", async () => {
  const authority = await TestAuthority.create("authority");
  const [member, transfer] = [await authority.issue("localhost"), await authority.issue("root")];
  const folder = mkdtempSync(join(tmpdir(), "portal-transfer-"));
  const write = (name: string, text: string): string => {
    writeFileSync(join(folder, name), text);
    return join(folder, name);
  };
  const fixture = await AuthFixture.start({
    "listen-client-urls": "https://127.0.0.1:0",
    "trusted-ca-file": write("ca.pem", authority.cert),
    "cert-file": write("cert.pem", member.cert),
    "key-file": write("key.pem", member.key),
    "client-cert-auth": "true",
  });
  const tls = { ca: authority.cert, cert: transfer.cert, key: transfer.key };
  const client = new Client({ endpoints: fixture.server.clientUrls, tls });
  const anonymous = client.as("");
  const server = fastify({ forceCloseConnections: true });
  try {
    await client.auth.userAdd("root", { password: "secret" });
    await client.auth.userGrantRole("root", "root");
    await client.auth.enable();
    await client.put("a", "Transfer itself may");

    await server.register(transferRoutes, { store: new ClientStore(anonymous), client });
    const create = async (name: string, headers: Record<string, string>) => {
      const payload = { name, run: { command: ["true"] } };
      const request = { method: "POST", url: "/manage/create", payload } as const;
      const { statusCode } = await server.inject({
        ...request,
        headers: { host: "127.0.0.1:2377", ...headers },
      });
      return statusCode;
    };
    expect(await create("a", {})).toBe(401);
    expect(await create("b", { authorization: "Bearer made-up.1" })).toBe(401);
    const basic = Buffer.from("root:secret").toString("base64");
    expect(await create("c", { authorization: `Basic ${basic}` })).toBe(201);
  } finally {
    await server.close();
    await anonymous.close();
    await client.close();
    await fixture.close();
    rmSync(folder, { recursive: true });
  }
});
