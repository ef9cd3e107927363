// Tests peer TLS in both directions, including certificate changes at run time.

import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { createLogger } from "../../base/log/logger.ts";
import { systemDisk } from "../../io/disk/disk.ts";
import type { FlagName } from "../config/flags/flag-table.ts";
import { buildServerConfig } from "../config/server-config.ts";
import { TestAuthority, type TestPair } from "../config/testing/test-authority.ts";
import { PeerNetwork } from "./peer-network.ts";

let folder: string;
let authority: TestAuthority;
let stranger: TestAuthority;
const networks: PeerNetwork[] = [];
let made = 0;
let logged = "";
const write = (line: string): void => {
  logged += line;
};
const log = createLogger({ level: "warn", format: "json", write, now: () => 0 });

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), "portal-peer-certificates-"));
  authority = await TestAuthority.create("authority");
  stranger = await TestAuthority.create("stranger");
});

afterEach(() => Promise.all(networks.splice(0).map((network) => network.close())));

afterAll(() => rm(folder, { recursive: true }));

interface Side {
  readonly network: PeerNetwork;
  readonly url: string;
  /** Replaces one of this side's TLS files. */
  readonly put: (file: "cert" | "key" | "ca" | "crl", content: string | Buffer) => Promise<void>;
}

async function open(pair: TestPair, flags: Partial<Record<FlagName, string>> = {}): Promise<Side> {
  const own = ++made;
  const path = (file: string): string => join(folder, `${own}-${file}`);
  await writeFile(path("cert"), pair.cert);
  await writeFile(path("key"), pair.key);
  await writeFile(path("ca"), authority.cert);
  await writeFile(path("crl"), await authority.revoke());
  const texts = new Map(
    Object.entries({
      "data-dir": path("data"),
      "listen-peer-urls": "https://127.0.0.1:0",
      "peer-cert-file": path("cert"),
      "peer-key-file": path("key"),
      "peer-trusted-ca-file": path("ca"),
      "peer-crl-file": path("crl"),
      "peer-client-cert-auth": "true",
      ...flags,
    }) as [FlagName, string][],
  );
  const { config } = buildServerConfig("portal", texts);
  const network = await PeerNetwork.open(config, systemDisk, log);
  networks.push(network);
  const [url = ""] = network.urls;
  return { network, url, put: (file, content) => writeFile(path(file), content) };
}

/**
 * Calls one side from the other. Returns "welcome" if TLS admits the call, which shows as a 503
 * because no member is running.
 */
async function call(from: Side, to: Side): Promise<string> {
  try {
    await from.network.dependencies.peerClient?.members(to.url, 2000);
    return "answered";
  } catch (error) {
    const text = error instanceof Error ? error.message : String(error);
    return text.includes("503") ? "welcome" : text;
  }
}

test("neither admits nor calls a member as soon as its certificate is revoked", async () => {
  const [good, bad] = [await authority.issue("good"), await authority.issue("bad")];
  const one = await open(good);
  const two = await open(bad);
  expect(await call(one, two)).toBe("welcome");
  await one.put("crl", await authority.revoke(bad.serial));
  expect(await call(two, one)).toMatch(/401.*bad certificate/);
  await expect.poll(() => call(one, two)).toContain("revoked");
  await one.put("crl", await authority.revoke());
  expect(await call(two, one)).toBe("welcome");
  await expect.poll(() => call(one, two)).toBe("welcome");
});

test("reloads certificates and CAs on both ends, and ignores half-written files", async () => {
  const one = await open(await authority.issue("one"));
  const two = await open(await authority.issue("two"));
  const renewed = await stranger.issue("two");
  const bundle = authority.cert + stranger.cert;
  await two.put("cert", renewed.cert);
  await two.put("key", renewed.key);
  await expect.poll(() => call(one, two)).toMatch(/certificate|signature/);
  await expect.poll(() => call(two, one)).not.toBe("welcome");
  await one.put("ca", bundle.slice(0, -50));
  expect(await call(two, one)).not.toBe("welcome");
  await one.put("ca", bundle);
  expect(await call(two, one)).toBe("welcome");
  await expect.poll(() => call(one, two)).toBe("welcome");
});

test("applies the allowed common names and host names in both directions", async () => {
  const insider = await authority.issue("inside", ["127.0.0.1", "inside.host"]);
  const outsider = await authority.issue("outside", ["127.0.0.1", "outside.host"]);
  for (const flags of [
    { "peer-cert-allowed-cn": "other,inside" },
    { "peer-cert-allowed-hostname": "inside.host" },
  ]) {
    const one = await open(insider, flags);
    const friend = await open(insider);
    const other = await open(outsider);
    expect(await call(friend, one)).toBe("welcome");
    expect(await call(one, friend)).toBe("welcome");
    expect(await call(other, one)).toMatch(/401.*bad certificate/);
    expect(await call(one, other)).toContain("client certificate authentication failed");
  }
});

test("requires a certificate to match the peer's address unless the check is disabled", async () => {
  const elsewhere = await open(await authority.issue("elsewhere", ["10.1.2.3"]));
  const one = await open(await authority.issue("one"));
  const named = await open(await authority.issue("one"), { "peer-cert-allowed-cn": "elsewhere" });
  const careless = await open(await authority.issue("one"), {
    "peer-skip-client-san-verification": "true",
  });
  expect(await call(elsewhere, one)).toMatch(/401.*bad certificate/);
  expect(await call(elsewhere, named)).toMatch(/401.*bad certificate/);
  expect(await call(elsewhere, careless)).toBe("welcome");
});

test("warns at startup about a certificate that peers will mistake for self-signed", async () => {
  const one = await open(await authority.issue("one"));
  expect(logged).not.toContain("self-signed");
  const namesake = await open(await authority.issue("authority"));
  expect(await call(one, namesake)).toMatch(/self-signed/);
  expect(logged).toContain("the certificate has the same subject as the CA that signed it");
});

test("members that trust only an intermediate CA can connect, also by host name", async () => {
  const intermediate = await stranger.createIntermediate("intermediate");
  const flags = { "peer-trusted-ca-file": join(folder, "intermediate") };
  await writeFile(flags["peer-trusted-ca-file"], intermediate.cert);
  const one = await open(await intermediate.issue("one"), flags);
  const two = await open(await intermediate.issue("two", ["localhost"]), flags);
  const byName = (side: Side) => ({ ...side, url: side.url.replace("127.0.0.1", "localhost") });
  expect(await call(one, byName(two))).toBe("welcome");
  expect(await call(one, byName(one))).toContain("wanted to match localhost");
});

test("matches an IPv4 peer's address on an IPv6 socket", async ({ skip }) => {
  const pair = await authority.issue("member");
  const mapped = "[::ffff:127.0.0.1]";
  const both = await open(pair, { "listen-peer-urls": `https://${mapped}:0` }).catch((error) => {
    return error.syscall === "listen" ? skip("this machine has no IPv6") : Promise.reject(error);
  });
  const url = both.url.replace(mapped, "127.0.0.1");
  expect(await call(await open(pair), { ...both, url })).toBe("welcome");
});
