import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { silentLogger } from "../../base/log/logger.ts";
import { systemClock } from "../../io/time/clock.ts";
import { Portal } from "../../portal.ts";
import { ClientStore } from "../../scheduler/shared/store/client-store.ts";
import { runCommandLine } from "../cli.ts";
import { openDeployServer } from "../server/deploy-server.ts";
import { openTransferServer } from "../server/transfer-server.ts";
import { testIo } from "../testing/test-io.ts";

test("a member's file names the person, token or program that changed a key", async () => {
  const folder = mkdtempSync(join(tmpdir(), "portal-audit-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const file = join(folder, "audit.log");
  await using portal = await Portal.start({
    memory: true,
    flags: { "audit-log": file, "bcrypt-cost": "4" },
  });
  const { client } = portal;
  const [local, log] = [{ host: "127.0.0.1", port: 0 }, silentLogger];
  const deployPort = await openDeployServer(local, {
    store: new ClientStore(client),
    clock: systemClock,
    log,
  });
  onTestFinished(deployPort.close);
  const transfer = await openTransferServer(
    { ...local, hosts: [], hasDashboard: true },
    { client, log },
  );
  onTestFinished(transfer.close);
  const send = (method: string, path: string, body: object, cookie = "") =>
    fetch(transfer.url + path, {
      method,
      headers: { "content-type": "application/json", cookie },
      body: JSON.stringify(body),
    });

  const operator = { PORTAL_ENDPOINTS: portal.endpoints.join() };
  await run(["put", "config/db", "1"], operator);
  const [token = ""] = await run(["token", "create", "shop"], operator);
  await run(["worker", "create", "shop", "--no-wait", "--", "node", "app.js"], {
    PORTAL_TOKEN: token,
  });
  const lease = await client.lease({ ttlMs: 60_000 });
  await client.put("leased", "", { lease: lease.id });
  await lease.revoke();
  for (const name of ["root", "Zoë"]) {
    await client.auth.userAdd(name, { password: "secret" });
    await client.auth.userGrantRole(name, "root");
  }
  await client.auth.enable();
  await send("POST", "/api/session", { name: "Zoë", password: "wrong" });
  const { headers } = await send("POST", "/api/session", { name: "Zoë", password: "secret" });
  await send("DELETE", "/api/key", { prefix: "config/" }, headers.getSetCookie()[0]?.split(";")[0]);
  await portal.close();

  const search = (flag: string) => run(["audit", file, flag]);
  expect(await search("--key=config/db")).toEqual([
    expect.stringMatching(/wrote "config\/db" .*\(portal-cli\)/),
    expect.stringMatching(/deleted 1 key .* by "Zoë" .* for "dashboard user Zoë" at 127.0.0.1:\d+/),
  ]);
  expect((await search("--key=scheduler/workers/shop"))[0]).toMatch(/for "deploy token \w{12}"/);
  expect((await search("--key=leased"))[1]).toMatch(/LeaseRevoke \w+ +deleted "leased"/);
  expect((await search("--caller=dashboard"))[0]).toMatch(/Authenticate +REFUSED .*Zoë/);
});

async function run(words: string[], env = {}): Promise<string[]> {
  const { io, out, err } = testIo({ env });
  expect(await runCommandLine(words, io), err()).toBe(0);
  return out().trim().split("\n");
}

test.runIf(process.platform === "linux")(
  "cluster health warns of a full audit output",
  async () => {
    await using portal = await Portal.start({ memory: true, flags: { "audit-log": "/dev/full" } });
    const health = () => run(["cluster", "health"], { PORTAL_ENDPOINTS: portal.endpoints.join() });
    await expect
      .poll(health)
      .toContainEqual(expect.stringMatching(/^warning +audit +.*full or slow/));
  },
);
