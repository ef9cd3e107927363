// Transfer has its own credentials for a cluster with authentication. It must never use them on
// behalf of a caller.
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, test } from "vitest";
import { silentLogger } from "../../src/base/log/logger.ts";
import { openTransferServer } from "../../src/cli/server/transfer-server.ts";
import { Client } from "../../src/client/index.ts";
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
  const server = await openTransferServer(
    { host: "127.0.0.1", port: 0, hosts: [], hasDashboard: false },
    { client, log: silentLogger },
  );
  try {
    await client.auth.userAdd("root", { password: "secret" });
    await client.auth.userGrantRole("root", "root");
    await client.auth.enable();
    await client.put("a", "Transfer itself may");

    const create = async (name: string, headers: Record<string, string>) => {
      const { status } = await fetch(new URL("/manage/create", server.url), {
        method: "POST",
        headers: { "content-type": "application/json", ...headers },
        body: JSON.stringify({ name, run: { command: ["true"] } }),
      });
      return status;
    };
    expect(await create("a", {})).toBe(401);
    expect(await create("b", { authorization: "Bearer made-up.1" })).toBe(401);
    const basic = Buffer.from("root:secret").toString("base64");
    expect(await create("c", { authorization: `Basic ${basic}` })).toBe(201);
  } finally {
    await server.close();
    await client.close();
    await fixture.close();
    rmSync(folder, { recursive: true });
  }
});
