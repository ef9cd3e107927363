import { randomBytes } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { beforeEach, expect, onTestFinished, test } from "vitest";
import { freePorts } from "../../../test/support/free-ports.mjs";
import { silentLogger } from "../../base/log/logger.ts";
import { Client } from "../../client/client.ts";
import { Portal, type PortalOptions } from "../../portal.ts";
import { startServer } from "../server/start-server.ts";
import { type ParsedConfig, parseServerConfig } from "./server-config.ts";

let dataDir: string;
let record: string;
beforeEach(() => {
  dataDir = mkdtempSync(join(tmpdir(), "portal-compaction-"));
  record = join(dataDir, "member", "compaction");
  onTestFinished(() => rmSync(dataDir, { recursive: true }));
});

async function embed(flags: PortalOptions["flags"] = {}): Promise<void> {
  await (await Portal.start({ dataDir, flags })).close();
}

async function parse(argv: string[] = [], environment = {}) {
  return (await parseServerConfig(
    "portal",
    ["--data-dir", dataDir, ...argv],
    environment,
  )) as ParsedConfig;
}

function policyOf({ config: { member, maintenance } }: ParsedConfig): string {
  const { autoCompaction, autoDisarm } = maintenance;
  const parts = [
    member.compactsWhenFull && "full",
    autoCompaction?.retention,
    autoDisarm && "disarm",
  ];
  return parts.filter(Boolean).join(" ");
}

/** Serves the directory, and rewrites one key with twice the quota. */
async function overflow(...argv: string[]): Promise<void> {
  const { config } = await parse([
    `--quota-backend-bytes=${2 << 20}`,
    "--listen-client-urls=http://127.0.0.1:0",
    `--listen-peer-urls=http://127.0.0.1:${await freePorts(1)}`,
    "--listen-native-urls=",
    ...argv,
  ]);
  const server = await startServer(config, silentLogger);
  try {
    await using client = new Client({ endpoints: server.clientUrls, timeoutMs: 60_000 });
    for (let at = 0; at < 42; at++) await client.put("page", randomBytes(100_000));
  } finally {
    await server.close();
  }
}

test("a server compacts a store that was embedded, and clears the alarm of an earlier start", async () => {
  await embed();
  await overflow();
  await expect(overflow("--compact-when-full=false")).rejects.toMatchObject({ reason: "noSpace" });
  await overflow();
});

test("any other directory fills up with etcd's error, until the flag is passed", async () => {
  await expect(overflow()).rejects.toThrow(/space exceeded$/);
  await overflow("--compact-when-full");
  expect(policyOf(await parse())).toBe("");
});

const revisions = { "auto-compaction-mode": "revision", "auto-compaction-retention": "50" };

test.each([
  [{}, ["--auto-disarm"], "full disarm"],
  [{}, ["--auto-compaction-retention=0"], "disarm"],
  [{ "compact-when-full": "false" }, [], ""],
  [revisions, [], "50 disarm"],
  [revisions, ["--auto-disarm=false"], "50"],
  [revisions, ["--auto-compaction-retention=1"], "3600000 disarm"],
  [revisions, ["--compact-when-full"], "full"],
  [{ "auto-compaction-retention": "1" }, ["--auto-compaction-mode=revision"], "3600000 disarm"],
])("embedded with %j and served with %j gives %j", async (flags, argv, policy) => {
  await embed(flags);
  expect(policyOf(await parse(argv))).toBe(policy);
});

test("variables and configuration files count as flags", async () => {
  await embed();
  expect(policyOf(await parse([], { ETCD_COMPACT_WHEN_FULL: "false" }))).toBe("");
  const file = join(dataDir, "portal.json");
  writeFileSync(file, JSON.stringify({ "data-dir": dataDir }));
  expect(policyOf(await parse(["--config-file", file]))).toBe("full");
});

test("the last start that opened the directory counts, also after a kill during the write", async () => {
  await embed(revisions);
  writeFileSync(`${record}.part`, "{");
  expect(policyOf(await parse())).toBe("50 disarm");
  await using portal = await Portal.start({ dataDir });
  await embed(revisions);
  expect(policyOf(await parse())).toBe("full");
  expect(await portal.client.getAll({ all: true })).toMatchObject({ revision: 1, kvs: [] });
});

test("a damaged record causes only a warning", async () => {
  await embed();
  for (const text of [
    "",
    "null",
    "{}",
    '{"compact-when-full":"x"}',
    '{"auto-compaction-retention":"x"}',
  ]) {
    writeFileSync(record, text);
    const parsed = await parse();
    expect(policyOf(parsed)).toBe("");
    expect(parsed.warnings.join()).toContain("Cannot read the compaction flags");
  }
});
