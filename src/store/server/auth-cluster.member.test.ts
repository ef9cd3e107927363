// Tests that tokens are issued and revoked consistently across a three-member cluster.

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { freePorts } from "../../../test/support/free-ports.mjs";
import { ignoreStalls } from "../../../test/support/ignore-stalls.ts";
import { silentLogger } from "../../base/log/logger.ts";
import { Permission_Type } from "../../wire/generated/auth.ts";
import type { FlagName } from "../config/flags/flag-table.ts";
import { buildServerConfig } from "../config/server-config.ts";
import { type RunningServer, startServer } from "./start-server.ts";
import { addRole, addUser, Caller } from "./testing/auth-fixture.ts";

ignoreStalls();

let folder: string;
let servers: RunningServer[] = [];
const callers: Caller[] = [];

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), "portal-auth-cluster-"));
  const peerUrls = (await freePorts(3)).map((port) => `http://127.0.0.1:${port}`);
  const cluster = peerUrls.map((url, i) => `m${i}=${url}`).join(",");
  servers = await Promise.all(
    peerUrls.map((url, i) => {
      const texts = new Map<FlagName, string>([
        ["name", `m${i}`],
        ["data-dir", join(folder, `m${i}`)],
        ["listen-client-urls", "http://127.0.0.1:0"],
        ["listen-peer-urls", url],
        ["initial-advertise-peer-urls", url],
        ["initial-cluster", cluster],
        ["election-timeout", "3000"],
        ["bcrypt-cost", "4"],
      ]);
      return startServer(buildServerConfig("portal", texts).config, silentLogger);
    }),
  );
});

afterAll(async () => {
  for (const { channel } of callers) channel.close();
  await Promise.all(servers.map((server) => server.close()));
  await rm(folder, { recursive: true });
});

test("a token is valid on all members immediately, and a password change revokes it on all", async () => {
  const [first, second, third] = servers as [RunningServer, RunningServer, RunningServer];
  const anyone = at(first);
  await addUser(anyone, "root", "r", ["root"]);
  await addRole(anyone, "r", [[Permission_Type.READWRITE, "a", "b"]]);
  await addUser(anyone, "alice", "a", ["r"]);
  await anyone.auth.authEnable({});
  for (let i = 0; i < 20; i++) {
    const made = servers[i % 3] as RunningServer;
    const token = await at(made).logIn("alice", "a");
    const [here, there] = [at(servers[(i + 1) % 3]!, token), at(servers[(i + 2) % 3]!, token)];
    const outcomes = [
      here.put("a"),
      there.get("a"),
      here.get("a", "", { serializable: true }),
      there.watchOnce("a"),
      here.outcome((o) => here.maintenance.status({}, o)),
    ];
    expect(await Promise.all(outcomes), String(i)).toEqual(["ok", "ok", "ok", "ok", "ok"]);
    expect(await there.put("c")).toBe("permission denied");
  }
  const alice = await at(first).logIn("alice", "a");
  const root = at(second, await at(third).logIn("root", "r"));
  await root.auth.userChangePassword({ name: "alice", password: "b" }, root.options);
  for (const server of servers) {
    await expect.poll(() => at(server, alice).put("a")).toBe("invalid auth token");
  }
  expect(await at(third, await at(second).logIn("alice", "b")).put("a")).toBe("ok");
});

function at(server: RunningServer, token?: string): Caller {
  const metadata = token === undefined ? {} : { token };
  const caller = new Caller(server.clientUrls[0] as string, metadata, {});
  callers.push(caller);
  return caller;
}
