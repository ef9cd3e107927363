import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { ConfigError } from "./config-error.ts";
import { type ParsedConfig, parseServerConfig } from "./server-config.ts";
import { PeerTls } from "./tls/peer-tls.ts";
import { ServerTls } from "./tls/server-tls.ts";

const folder = mkdtempSync(join(tmpdir(), "portal-restart-"));
afterAll(() => rmSync(folder, { recursive: true }));
const walDir = join(folder, "old/member/wal");
mkdirSync(walDir, { recursive: true });
writeFileSync(join(walDir, "0000000000000000-0000000000000000.wal"), "");

/** Parses a line of flags and variables for the data directory "old" or "new". */
async function parse(dataDir: string, line: string): Promise<ParsedConfig> {
  const words = line.split(" ");
  const variables = words.filter((word) => word.startsWith("ETCD_")).map((word) => word.split("="));
  const argv = [`--data-dir=${join(folder, dataDir)}`, ...words.filter((word) => word[0] === "-")];
  return (await parseServerConfig("etcd", argv, Object.fromEntries(variables))) as ParsedConfig;
}

test.each([
  "--initial-cluster=a=10.0.0.1:2380",
  "--discovery=https://discovery.test/a",
  "ETCD_DISCOVERY=https://discovery.test/a --initial-cluster=a=http://b:1",
  "--discovery-token=a --discovery-endpoints=b:1 --discovery-user=c",
  "--discovery-token=a --discovery-endpoints=b:1 --discovery-cert=c",
  "--discovery-fallback=proxy",
  "--proxy=on",
  "--cert-file=missing",
  "--peer-key-file=missing",
  "--peer-cert-allowed-cn=a --peer-cert-allowed-hostname=b",
  "--metrics=none",
  "--logger=capnslog",
  "--log-level=",
  "--max-concurrent-streams=0",
  "--self-signed-cert-validity=0",
  "--backend-batch-limit=-1",
  "--v2-deprecation=not-yet",
  "ETCD_ENABLE_V2=no",
  "--auto-compaction-mode=revision --auto-compaction-retention=1h",
])("%s stops only a member without data", async (line) => {
  await expect(parse("new", line)).rejects.toThrow(ConfigError);
  const { warnings } = await parse("old", line);
  expect(warnings.filter((warning) => warning.startsWith("tolerated"))).toHaveLength(1);
});

test("several mistakes are tolerated together, with the meaning that etcd gives them", async () => {
  const { config, warnings } = await parse(
    "new",
    `--wal-dir=${walDir} --initial-cluster=a --key-file=b --quota-backend-bytes=-5 --auto-compaction-mode=revision --auto-compaction-retention=1s`,
  );
  expect(config.member.quotaBytes).toBe(Number.POSITIVE_INFINITY);
  expect(config.maintenance.autoCompaction).toEqual({ mode: "revision", retention: 1e9 });
  expect(warnings.filter((warning) => warning.startsWith("tolerated"))).toHaveLength(4);
});

test.each([
  ["--heartbeat-interval=x", "whole number"],
  ["--initial-cluster=a --election-timeout=1", "at least as 5 times"],
  ["--ca-file=a", "has been removed"],
  ["--cert-file=a --listen-metrics-urls=https://127.0.0.1:1", "must be given together"],
])("%s also stops a member with data", async (line, message) => {
  await expect(parse("old", line)).rejects.toThrow(message);
});

test("a member with data does not read TLS files that no connection uses", async () => {
  const line = "--cert-file=missing --key-file=missing --peer-crl-file=missing";
  const load = async (dataDir: string, more = "") => {
    const { config } = await parse(dataDir, `${line} ${more}`);
    return [await ServerTls.load(config), (await PeerTls.load(config)).files];
  };
  expect(await load("old")).toEqual([undefined, []]);
  await expect(load("new")).rejects.toThrow("missing");
  await expect(load("old", "--listen-metrics-urls=https://127.0.0.1:1")).rejects.toThrow("missing");
  await expect(load("old", "--initial-advertise-peer-urls=https://a:1")).rejects.toThrow("missing");
});

test.each([
  "--v2-deprecation=write-only-skip-check",
  "--snapshot-count=18446744073709551615",
  "--auto-compaction-retention=",
  "--test.coverprofile=a --next-cluster-version-compatible --",
])("%s is valid for every member", async (line) => {
  await expect(parse("new", line)).resolves.toHaveProperty("config");
});

test("a sample file's empty URLs and default cluster count as unset", async () => {
  const file = join(folder, "sample.yaml");
  const lines = ["listen-client-urls: ''", "initial-cluster: default=http://localhost:2380"];
  writeFileSync(file, [...lines, "discovery-srv: shop", "discovery-srv-name: blue"].join("\n"));
  const { config } = await parse("new", `--config-file=${file}`);
  expect(config.listenClientUrls).toMatchObject([{ url: "http://localhost:2379" }]);
  expect(config.srvDiscovery).toEqual({ domain: "shop", suffix: "blue" });
});

test("a section under a key that etcd does not know stops only a member without data", async () => {
  const withFile = (dataDir: string) => {
    const file = join(folder, `${dataDir}.yaml`);
    writeFileSync(file, `data-dir: ${JSON.stringify(join(folder, dataDir))}\nproxy: { mode: off }`);
    return parse(dataDir, `--config-file=${file}`);
  };
  await expect(withFile("new")).rejects.toThrow("not a section");
  expect((await withFile("old")).warnings.join()).toContain("tolerated");
});
