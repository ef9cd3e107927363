// Tests the order of one client's writes that carry different tokens.

import { generateKeyPairSync } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { Portal } from "../../../portal.ts";

async function start(authToken: string) {
  const portal = await Portal.start({
    memory: true,
    flags: { "bcrypt-cost": "4", "auth-token": authToken },
  });
  onTestFinished(() => portal.close());
  const { client } = portal;
  await client.auth.userAdd("root", { password: "test" });
  await client.auth.userGrantRole("root", "root");
  await client.auth.enable();
  const logIn = async () => ({ token: await client.auth.authenticate("root", "test") });
  const known = await logIn();
  await client.put("k", "", known);
  return { client, logIn, known };
}

test("a delete does not overtake a put with a new JWT", async () => {
  const directory = mkdtempSync(join(tmpdir(), "write-order-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const file = join(directory, "key.pem");
  const { privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  writeFileSync(file, privateKey.export({ type: "pkcs8", format: "pem" }));
  const { client, logIn, known } = await start(`jwt,sign-method=ES256,priv-key=${file}`);
  await Promise.all([client.put("k", "draft", await logIn()), client.delete("k", known)]);
  expect(await client.get("k", known)).toBeUndefined();
});

test("a simple token from a longer log does not make later writes time out", async () => {
  const { client, known } = await start("simple");
  await Promise.all([
    expect(client.put("a", "", { token: "abcdefghijklmnop.999999" })).rejects.toThrow(
      "invalid auth token",
    ),
    client.put("b", "", { ...known, timeoutMs: 5_000 }),
  ]);
});
