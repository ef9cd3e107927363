// Opens the data directories and backups that earlier releases wrote. All keys, history, leases and
// users must be intact, and new writes must survive a restart. A deployed worker must run again,
// and a backup series on S3 must continue.
import { execFile } from "node:child_process";
import { existsSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import os, { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { MockS3 } from "../../src/operations/backup/s3/testing/mock-s3.ts";
import { isLong } from "../support/length.ts";
import { until } from "../support/until.mjs";
import { Client, Portal, prefix } from "./built-package.mjs";
import { withAgent } from "./deployed-worker.mjs";
import { differences, patienceMs, releases } from "./releases.mjs";
import {
  contentOf,
  hasAuthentication,
  readPacked,
  s3Series,
  unpackBucket,
  unpackFolder,
} from "./stored-data.mjs";

const interruptedStart = fileURLToPath(new URL("interrupted-start.mjs", import.meta.url));
const portalScript = fileURLToPath(new URL("../../bin/portal", import.meta.url));
const folder = mkdtempSync(join(tmpdir(), "portal-released-"));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

// The scheduler's events are recorded with leases of one day. A member counts its downtime against
// leases, up to the machine's uptime, so the members in this process see a machine that just booted.
const { uptime } = os;
beforeAll(() => setUptime(() => process.uptime()));
afterAll(() => setUptime(uptime));

function setUptime(read) {
  os.uptime = read;
  syncBuiltinESMExports();
}

/**
 * The releases since the second share their formats. Only a long run opens the recordings between the
 * oldest and the newest of each name.
 */
function forThisRun(recordings) {
  return recordings.filter(({ release, name }) => {
    const peers = recordings.filter((other) => other.name === name && other.release > 1);
    const isBetween =
      peers.some((other) => other.release < release) &&
      peers.some((other) => other.release > release);
    return isLong || !isBetween;
  });
}

const dataDirectories = releases().flatMap(({ number: release, folder: released }) =>
  readdirSync(join(released, "data"), { withFileTypes: true })
    .filter((entry) => entry.isDirectory())
    .map(({ name }) => ({ release, name, packed: join(released, "data", name) })),
);

test.each(forThisRun(dataDirectories))(
  "a data directory of release $release opens intact: $name",
  { timeout: patienceMs },
  async ({ release, name, packed }) => {
    const dataDir = join(folder, `${release}-${name}`);
    unpackFolder(packed, dataDir);
    const stored = readPacked(`${packed}.txt`).toString().split("\n");
    // An interrupted first start must not damage the data.
    if (name === "killed") await interruptStart(dataDir);

    const hasAuth = stored.includes(hasAuthentication);
    await withMember(dataDir, hasAuth, async (client, { endpoints }) => {
      expect(differences(stored, await contentOf(client))).toEqual([]);
      if (hasAuth) await checkAuthIsEnforced(endpoints);
      await client.put("written by this version", name);
    });
    await withMember(dataDir, hasAuth, async (client) => {
      const now = await contentOf(client);
      const written = now.filter((line) => line.includes("written by this version"));
      expect(written).toHaveLength(2); // One line for the key and one for its put event.
      // The hash covers the whole history, so the new write has changed it.
      const unchanged = (lines) =>
        lines.filter((line) => !line.startsWith("hash ") && !written.includes(line));
      expect(differences(unchanged(stored), unchanged(now))).toEqual([]);
      await checkWorkers(client);
    });
  },
);

const backups = releases()
  .map(({ number: release, folder: released }) => ({ release, packed: join(released, "backups") }))
  .filter(({ packed }) => existsSync(packed))
  .flatMap((recorded) => [
    { ...recorded, name: "snapshot", verify: "snapshot verify", restore: "snapshot restore" },
    { ...recorded, name: "archive", verify: "snapshot verify", restore: "snapshot restore" },
    { ...recorded, name: "increments", verify: "backup verify", restore: "restore" },
  ]);

test.each(forThisRun(backups))(
  "a backup of release $release verifies and restores completely: $name",
  { timeout: patienceMs },
  async ({ release, packed, name, verify, restore }) => {
    const unpacked = join(folder, `${release}-backup-${name}`);
    const dataDir = join(unpacked, "restored");
    unpackFolder(packed, unpacked);
    await runPortal(...verify.split(" "), join(unpacked, name));
    await runPortal(...restore.split(" "), join(unpacked, name), "--data-dir", dataDir);

    const stored = readPacked(`${packed}.txt`).toString().split("\n");
    await withMember(dataDir, false, async (client) => {
      expect(differences(stored, await contentOf(client))).toEqual([]);
    });
  },
);

const buckets = releases()
  .map(({ number: release, folder: released }) => ({ release, released }))
  .filter(({ released }) => existsSync(join(released, "s3")));

test.each(forThisRun(buckets))(
  "a backup series of release $release on S3 restores completely and continues",
  { timeout: patienceMs },
  async ({ release, released }) => {
    const s3 = await MockS3.start(folder);
    onTestFinished(() => s3.close());
    unpackBucket(join(released, "s3"), s3);
    const recorded = s3.keys();
    const checkRestore = async (name, expected) => {
      const restored = join(folder, `${release}-s3-${name}`);
      await runPortal("restore", s3Series, "--data-dir", restored);
      await withMember(restored, false, async (client) => {
        expect(differences(expected, await contentOf(client))).toEqual([]);
      });
    };
    const stored = readPacked(join(released, "backups.txt")).toString().split("\n");
    await checkRestore("recorded", stored);

    const source = join(folder, `${release}-s3-source`);
    unpackFolder(join(released, "data", "backed-up"), source);
    await withMember(source, false, async (client, { endpoints }) => {
      await client.put("written by this version", "yes");
      await runPortal("backup", s3Series, `--endpoints=${endpoints}`);
      const added = s3.keys().filter((key) => !recorded.includes(key));
      expect(added).toEqual([expect.stringMatching(/\.inc$/)]);
      await checkRestore("continued", await contentOf(client));
    });
  },
);

test.each(forThisRun(dataDirectories).filter(({ name }) => name === "deployed"))(
  "an agent runs the worker that release $release deployed, and rolls it back",
  { timeout: patienceMs },
  async ({ release, packed }) => {
    const dataDir = join(folder, `${release}-worker`);
    unpackFolder(packed, dataDir);
    await withMember(dataDir, false, (_client, { endpoints }) =>
      withAgent(endpoints, "current", async (agent) => {
        const worker = (...words) => runPortal(`--endpoints=${endpoints}`, "worker", ...words);
        const serves = (text) =>
          until(
            () => `no instance serves "${text}":\n${agent.output}`,
            async () => {
              const { instances } = JSON.parse((await worker("show", "web", "-w", "json")).stdout);
              return (await Promise.all(instances.map(pageOf))).includes(text);
            },
          );
        await serves("hello from version two\n");
        await worker("rollback", "web", "--no-wait");
        await serves("hello from version one\n");
      }),
    );
  },
);

/** Resolves to an instance's home page, or to undefined while the instance does not listen. */
async function pageOf({ ports }) {
  if (ports?.http === undefined) return undefined;
  const response = await fetch(`http://127.0.0.1:${ports.http}`).catch(() => undefined);
  return response?.text();
}

function runPortal(...args) {
  return promisify(execFile)(process.execPath, [portalScript, ...args]);
}

async function checkAuthIsEnforced(endpoints) {
  const cases = [
    [{}, "user name is empty"],
    [{ auth: { name: "root", password: "guess" } }, "authentication failed"],
  ];
  for (const [options, message] of cases) {
    const unauthorized = new Client({ endpoints, timeoutMs: patienceMs, ...options });
    await expect(unauthorized.get("app/00002")).rejects.toThrow(message);
    await unauthorized.close();
  }
}

/** Checks that the current scheduler reads each stored worker spec without losing a field. */
async function checkWorkers(client) {
  for (const stored of (await client.getAll(prefix("scheduler/workers/"))).kvs) {
    const { spec } = stored.json();
    const args = [`--endpoints=${client.endpoints}`, "worker", "show", spec.name, "-w", "json"];
    const { stdout } = await runPortal(...args);
    expect(JSON.parse(stdout).spec).toMatchObject(spec);
  }
}

async function withMember(dataDir, hasAuth, use) {
  const portal = await Portal.start({ dataDir });
  const auth = hasAuth && { auth: { name: "root", password: "secret" } };
  const client = new Client({ endpoints: portal.endpoints, timeoutMs: patienceMs, ...auth });
  try {
    await use(client, portal);
  } finally {
    await client.close();
    await portal.close();
  }
}

async function interruptStart(dataDir) {
  const signal = await new Promise((resolve) => {
    const args = ["--no-warnings", interruptedStart, dataDir];
    execFile(process.execPath, args, (error) => resolve(error?.signal));
  });
  expect(signal).toBe("SIGKILL");
}
