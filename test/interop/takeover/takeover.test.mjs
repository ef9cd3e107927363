// Starts Portal on a real etcd's data directory, as after an operator has replaced only the binary.
// The cases cover a WAL that is ahead of the database, and a directory that etcdutl restored.

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { existsSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "vitest";
import { ctl } from "../../support/etcd/snapshot-load.mjs";
import { ServerStartError, startEtcd, startPortal } from "../../support/servers.mjs";
import { binary } from "../binaries.mjs";
import {
  command,
  load,
  newLocation,
  onPortal,
  portal,
  restored,
  sha256Of,
  stateOf,
  takeOver,
} from "./takeover-steps.mjs";

test("takes over when the WAL is ahead of the database", () =>
  takeOver((server) => server.kill(), ["--snapshot-count=50", "--backend-batch-interval=10s"]));

test("takes over a directory that etcdutl restored", () => restored({ hasServed: false }));

test("with --bbolt-on-stop, etcd and Portal take turns on a directory", async () => {
  const location = await newLocation();
  const args = ["--snapshot-count=50"];
  // With ETCD_VERIFY, etcd checks the database against the log at its start and its stop.
  const env = { ETCD_BBOLT_ON_STOP: "true", ETCD_VERIFY: "all" };
  const start = {
    portal: () => startPortal({ ...location, command, args, env }),
    etcd: () => startEtcd({ ...location, binary: binary("etcd"), args, env }),
  };
  let wanted;
  for (const [kind, end] of [
    ["portal", "terminate"],
    ["etcd", "terminate"],
    ["portal", "kill"],
    ["portal", "terminate"],
    ["portal", "terminate"],
    ["etcd", "kill"],
    ["portal", "terminate"],
  ]) {
    const server = await start[kind]();
    try {
      if (wanted) assert.deepEqual([kind, await stateOf(server.endpoint)], [kind, wanted]);
      else await load(server.endpoint);
      ctl(binary("etcdctl"), server.endpoint, "put", "turn", kind);
      wanted = await stateOf(server.endpoint);
    } finally {
      await server[end]();
    }
    if (kind === "etcd") continue;
    const words = ["snapshot", "status", join(location.dataDir, "member/snap/db"), "-w", "json"];
    const { status, stdout } = spawnSync(binary("etcdutl"), words, { encoding: "utf8" });
    assert.deepEqual(
      status === 0 && JSON.parse(stdout).revision,
      end === "terminate" && wanted.revision,
    );
  }
});

test("rejects a directory without a WAL", async () => {
  const location = await newLocation();
  const etcd = await startEtcd({ ...location, binary: binary("etcd") });
  await etcd.terminate();
  await etcd.stop();
  rmSync(join(location.dataDir, "member/wal"), { recursive: true });
  await assert.rejects(
    onPortal(location, () => {}),
    ServerStartError,
  );
  assert.deepEqual(existsSync(join(location.dataDir, "member/snap/db")), true);
});

test("etcd and etcdutl cannot change Portal's directory", async () => {
  const location = await newLocation();
  const other = await newLocation();
  const placeholder = join(location.dataDir, "member/snap/db");
  const dataDir = `--data-dir=${location.dataDir}`;
  const attempts = [
    [
      "etcd",
      dataDir,
      `--listen-client-urls=http://127.0.0.1:${other.port}`,
      `--advertise-client-urls=http://127.0.0.1:${other.port}`,
      `--listen-peer-urls=http://127.0.0.1:${other.peerPort}`,
    ],
    ["etcdutl", "defrag", dataDir],
    ["etcdutl", "migrate", dataDir, "--target-version=3.6", "--force"],
    ["etcdutl", "hashkv", placeholder],
    ["etcdutl", "snapshot", "status", placeholder],
    [
      "etcdutl",
      "snapshot",
      "restore",
      placeholder,
      "--skip-hash-check",
      `--data-dir=${other.dataDir}`,
    ],
  ];
  const tryAll = (files, { mayWait = false } = {}) => {
    const before = files().map((file) => [file, sha256Of(file)]);
    for (const [name, ...args] of attempts) {
      rmSync(other.dataDir, { recursive: true, force: true });
      const options = { stdio: "ignore", timeout: mayWait ? 2_000 : 60_000, killSignal: "SIGKILL" };
      const { status, error } = spawnSync(binary(name), args, options);
      const isKeptOut = status > 0 || (mayWait && error?.code === "ETIMEDOUT");
      assert.deepEqual([name, args[0], isKeptOut], [name, args[0], true]);
    }
    assert.deepEqual(
      files().map((file) => [file, sha256Of(file)]),
      before,
    );
  };
  let wanted;
  await onPortal(location, async (endpoint) => {
    await load(endpoint);
    wanted = await stateOf(endpoint);
    // A running member locks the file, as etcd does, and bbolt waits for that lock.
    tryAll(() => [placeholder], { mayWait: true });
  });
  tryAll(() =>
    readdirSync(location.dataDir, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map((entry) => join(entry.parentPath, entry.name)),
  );
  await onPortal(location, async (endpoint) => assert.deepEqual(await stateOf(endpoint), wanted));
});

test("restores from the directory of a killed etcd, but not of a running one", async () => {
  const [location, next] = [await newLocation(), await newLocation()];
  const args = ["--backend-batch-interval=10s"];
  const etcd = await startEtcd({ ...location, binary: binary("etcd"), args });
  const words = ["snapshot", "restore", location.dataDir, `--data-dir=${next.dataDir}`];
  const restore = () => spawnSync(portal, words, { encoding: "utf8" });
  let wanted;
  try {
    await load(etcd.endpoint);
    wanted = await stateOf(etcd.endpoint);
    assert.deepEqual(restore().stderr.includes("a running member"), true);
    await etcd.kill();
  } finally {
    await etcd.stop();
  }
  const { status, stderr } = restore();
  // On a busy machine, the restore takes long enough to report its progress.
  assert.deepEqual([status, stderr.replace(/^[a-z ]+( \.\.\.|: \d.* of \d.*)\n/gm, "")], [0, ""]);
  const data = ({ members, ...rest }) => rest;
  await onPortal(next, async (endpoint) =>
    assert.deepEqual(data(await stateOf(endpoint)), data(wanted)),
  );
});
