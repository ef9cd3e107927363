import { createPrivateKey, X509Certificate } from "node:crypto";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { sweepStride } from "../../../test/support/length.ts";
import { Client, type ClientOptions } from "../../client/client.ts";
import { systemClock } from "../../io/time/clock.ts";
import { Portal } from "../../portal.ts";
import type { CaddyConfig } from "../../scheduler/agent/front-door/caddy-config.ts";
import { parseSystemdEnvFile } from "../../scheduler/commands/import/env-file.ts";
import { keys, prefixes } from "../../scheduler/shared/model/keys.ts";
import { type Account, certificatePath, keyPath, settingsPath } from "./layout.ts";
import { planSetup, type SetupOptions } from "./plan-setup.ts";
import { MemoryHost } from "./testing/memory-host.ts";

let folder: string;
let portal: Portal;
let host: MemoryHost;
/** Caddy's configuration, or undefined if its admin socket is closed. */
let caddyConfig: CaddyConfig | undefined;

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), "portal-setup-"));
  const flags = { "unsafe-no-fsync": "true", "bcrypt-cost": "4" };
  portal = await Portal.start({ dataDir: folder, flags });
  host = newHost();
  caddyConfig = {};
});

afterEach(async () => {
  await portal.close();
  await rm(folder, { recursive: true, force: true });
});

const connect = ({ auth }: ClientOptions) =>
  new Client({ endpoints: portal.endpoints, timeoutMs: 60_000, ...(auth && { auth }) });
const text = (path: string) => host.files.get(path) ?? "";
const variables = (name: Account | "member") => parseSystemdEnvFile(text(settingsPath(name)));

function connectAs(account: Account): Client {
  const { PORTAL_USER: name = "", PORTAL_PASSWORD: password = "" } = variables(account);
  return connect({ auth: { name, password } });
}

function newHost(name = "one"): MemoryHost {
  const made = new MemoryHost();
  made.onStart = async (unit) => {
    if (unit !== "portal-agent") return;
    await using anonymous = connect({});
    await expect(anonymous.get("key")).rejects.toThrow("user name is empty");
    await using agent = connectAs("agent");
    await agent.put(keys.agent(name), "");
  };
  return made;
}

function plan(options: Partial<SetupOptions> = {}, clock = systemClock) {
  const caddy = { config: async () => caddyConfig };
  const defaults = { hostName: "one", agentFlags: {}, ownAddresses: [], externalHost: "" };
  const cluster = { probe: async () => undefined, report: () => {} };
  return planSetup({ ...defaults, ...options }, { host, clock, caddy, connect, ...cluster });
}

const setUp = async (options?: Partial<SetupOptions>) => (await plan(options)).apply();

test("planning changes nothing", async () => {
  host.changesLeft = 0;
  expect((await plan()).steps).not.toEqual([]);
  await using client = connect({});
  expect((await client.auth.userList()).users).toEqual([]);
});

test("a second run completes one that was interrupted at any change", async () => {
  for (let changes = 0, isComplete = false; !isComplete; changes += sweepStride) {
    host = newHost();
    host.changesLeft = changes;
    await setUp().catch(() => undefined);
    isComplete = host.changesLeft >= 0;
    host.changesLeft = Number.POSITIVE_INFINITY;
    await setUp();
    expect((await plan()).steps).toEqual([]);
    expect(host.running.size).toBe(7);
    expect(host.running.get("portal")?.has(settingsPath("member"))).toBe(true);
    const certificate = new X509Certificate(text(certificatePath));
    expect(certificate.checkPrivateKey(createPrivateKey(text(keyPath)))).toBe(true);
    await using admin = connectAs("admin");
    await admin.delete(keys.agent("one"));
    await admin.auth.disable();
  }
});

test("a later run keeps edits, earlier flags and the agent's name, and the front door keeps running", async () => {
  await setUp({ publicAddress: "example.com" });
  const door = host.running.get("portal-front-door");
  const edit = (path: string, from: string, to: string) =>
    host.files.set(path, text(path).replace(from, to));
  edit(settingsPath("member"), "ETCD_AUTO_COMPACTION", "#ETCD_AUTO_COMPACTION");
  edit(settingsPath("agent"), "--name=one", "--labels a=b\n  --acme-email a@b --name one");
  expect((await plan({ hostName: "renamed" })).steps).toEqual([]);
  await setUp({ agentFlags: { "acme-email": "c@d" } });
  expect(variables("agent").DAEMON_ARGS).toMatch(/ --labels a=b --name one \S+ --acme-email=c@d$/);
  expect(text(settingsPath("agent"))).not.toContain("a@b");
  expect(variables("transfer").DAEMON_ARGS).toContain("example.com");
  expect(host.running.get("portal-front-door")).toBe(door);
});

/** Runs setup with a clock on which every wait ends after one attempt. */
async function setUpHastily(): Promise<void> {
  let nowMs = 0;
  await (await plan({}, { ...systemClock, now: () => (nowMs += 100_000) })).apply();
}

test("a front door without its admin socket is restarted, and fails setup if that does not help", async () => {
  await setUp();
  caddyConfig = undefined;
  await expect(setUpHastily()).rejects.toThrow("portal-front-door.service does not answer");
  host.onStart = async (unit) => {
    if (unit === "portal-front-door") caddyConfig = {};
  };
  await expect(setUp()).resolves.toBeUndefined();
});

test("setup fails with the agent's reason while a site has a domain and Caddy has no port", async () => {
  await setUp();
  await using agent = connectAs("agent");
  const site = { domains: ["example.com"] };
  const endpoint = { generation: 1, fencingToken: 1, state: "ready", machine: "", host: "", site };
  await agent.put(`${prefixes.endpoints}web/0`, JSON.stringify({ ...endpoint, keys: [] }));
  const error = { code: "", message: "port 80 is in use" };
  const addresses = [{ address: "https://example.com", url: "https://example.com", error }];
  const listener = { machine: "", addresses, revision: 0, busy: [] };
  await agent.put(keys.listener("web", "one"), JSON.stringify(listener));
  await expect(setUpHastily()).rejects.toThrow("serves no site: port 80 is in use");
  caddyConfig = { apps: {} };
  await setUp();
});

test("a store with authentication needs its root, whose password is kept", async () => {
  const login = { name: "root", password: "secret" };
  await using client = connect({});
  await client.auth.userAdd("root", { password: "secret" });
  await client.auth.userGrantRole("root", "root");
  await client.auth.enable();
  await expect(plan()).rejects.toMatchObject({ hint: expect.stringContaining("--user root") });
  await setUp({ login });
  await client.auth.authenticate("root", "secret");
  await using transfer = connectAs("transfer");
  await expect(transfer.auth.disable()).rejects.toThrow("permission denied");
});

test("a later run enables authentication again", async () => {
  await setUp();
  await using admin = connectAs("admin");
  await admin.auth.disable();
  await setUp();
  await using anonymous = connect({});
  await expect(anonymous.get("key")).rejects.toThrow("user name is empty");
});

test("a configured Caddy is left running, and missing programs are named", async () => {
  host.files.set("/etc/caddy/Caddyfile", "example.com");
  host.programs.clear();
  expect((await plan()).warnings.join()).toMatch(/install caddy.*install nodejs.*caddy.service/);
  await setUp();
  expect(host.running.has("portal-front-door")).toBe(false);
  expect(variables("agent").DAEMON_ARGS).toContain("--front-door-socket");
  host.programs.add("caddy");
  await setUp();
  expect([...host.running.keys()]).toEqual(expect.arrayContaining(["caddy", "portal-front-door"]));
});

test("a machine with services of its own is refused", async () => {
  host.running.delete("portal");
  await expect(plan()).rejects.toThrow("a server other than portal.service");
  host.files.set("/etc/default/portal", "#ETCD_CERT_FILE=a\nETCD_LISTEN_PEER_URLS=http://a:1");
  await expect(plan()).rejects.toThrow("configured with ETCD_LISTEN_PEER_URLS");
  host.files.set("/etc/systemd/system/portal-agent.service", "[Unit]");
  await expect(plan()).rejects.toThrow("portal-agent.service is masked, or is a unit of your own");
});
