// Copies databases with the real sqlite3, while an app under a real agent writes without a busy timeout.

import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { ignoreStalls } from "../../../test/support/ignore-stalls.ts";
import { isLong } from "../../../test/support/length.ts";
import { removeFolder } from "../../../test/support/remove-folder.ts";
import { silentLogger } from "../../base/log/logger.ts";
import { patience } from "../../base/testing/patience.ts";
import { systemDisk } from "../../io/disk/disk.ts";
import { systemNetwork } from "../../io/net/network.ts";
import { systemProcesses } from "../../io/process/processes.ts";
import { systemClock } from "../../io/time/clock.ts";
import type { Agent } from "../../scheduler/agent/agent.ts";
import { serveSuspensions } from "../../scheduler/agent/app-suspension.ts";
import { readRuns } from "../../scheduler/agent/directory/orphan-reaper.ts";
import { openAgent } from "../../scheduler/agent/open-agent.ts";
import { keys } from "../../scheduler/shared/model/keys.ts";
import { workerSpecSchema } from "../../scheduler/shared/model/worker-spec.ts";
import { suspensionSocket } from "../../scheduler/shared/protocols/suspension.ts";
import { MemoryStore } from "../../scheduler/shared/store/testing/memory-store.ts";
import { copyDatabases } from "./copy-databases.ts";
import { serverFiles } from "./server-files.ts";

ignoreStalls();

const hasPrograms = ["sqlite3", "setpriv"].every((name) => !spawnSync(name, ["--help"]).error);
const sql = (path: string, text: string) => String(execFileSync("sqlite3", [path, text])).trim();
/** The two rows are far apart, and the sum of all rows stays 0. */
const transfer = "UPDATE t SET n = n + iif(rowid = 1, 1, -1) WHERE rowid IN (1, 3000);";

describe.skipIf(!hasPrograms)("copies of databases", () => {
  let folder: string;
  let store: MemoryStore;
  let agent: Agent;
  const at = (path: string) => join(folder, path);
  const source = () => at("data/shop.db");
  const read = (path: string) => (existsSync(at(path)) ? readFileSync(at(path), "utf8") : "");

  beforeEach(async () => {
    folder = mkdtempSync(join(tmpdir(), "portal-copy-"));
    mkdirSync(at("data"));
    const rows = "SELECT 0 AS n, randomblob(3000) FROM generate_series(1, 3000)";
    sql(source(), `CREATE TABLE t AS ${rows}`);
    store = new MemoryStore(systemClock);
    const place = { name: "one", version: "1", labels: {}, endpoints: "", dataFolder: at("agent") };
    const limits = { leaseTtlMs: 60_000, reserveCpu: 0, reserveMemoryBytes: 0 };
    const options = { ...place, ...limits, plans: false, environment: process.env };
    agent = await openAgent(options, { store: store.client(), log: silentLogger });
    await agent.registered;
  });

  afterEach(async () => {
    await agent.end("stop-workers");
    await removeFolder(folder);
  });

  /** Returns the PID of the worker's first process. */
  async function start(worker: string, shell: string): Promise<number> {
    const spec = workerSpecSchema.parse({ name: worker, run: { shell } });
    const order = JSON.stringify({ worker, slot: "0", spec, generation: 1 });
    const claim = { put: keys.claim(worker, "0"), value: JSON.stringify({ agent: "one" }) };
    store.commit([], [claim, { put: keys.order("one", worker, "0"), value: order }]);
    const find = async () =>
      (await readRuns(systemDisk, at("agent"))).find((run) => run.worker === worker)?.pid;
    return vi.waitUntil(find, patience);
  }

  async function startWriter(mode: string): Promise<void> {
    const lines = `echo "PRAGMA journal_mode = ${mode};"; yes "${transfer} SELECT 1;"`;
    await start("shop.web", `(${lines}) | sqlite3 ${source()} >${at("writes")} 2>${at("errors")}`);
    await expectProgress();
  }

  async function expectProgress(): Promise<void> {
    const before = read("writes").length;
    await vi.waitUntil(() => read("writes").length > before + 20, patience);
  }

  async function copy(agentFolder = at("agent")) {
    const from = { worker: "shop", directory: at("data") };
    const { failures, notices } = await copyDatabases(from, at("copies"), serverFiles(agentFolder));
    expect(failures).toEqual([]);
    expect(sql(at("copies/shop.db"), "PRAGMA integrity_check; SELECT sum(n) FROM t")).toBe("ok\n0");
    return notices;
  }

  const isSuspended = (pid: number) => /\) T /.test(readFileSync(`/proc/${pid}/stat`, "utf8"));

  async function requestSuspension(pid: number) {
    const socket = connect(suspensionSocket(at("agent")));
    socket.write("shop\n");
    await once(socket, "data");
    await vi.waitUntil(() => isSuspended(pid), patience);
    return socket;
  }

  test.each(["DELETE", "TRUNCATE", "PERSIST", "WAL"])(
    "fail no write of an app whose journal mode is %s",
    async (mode) => {
      await startWriter(mode);
      for (let round = 0; round < (isLong ? 3 : 1); round++) {
        const suspension = expect.stringMatching(/^shop was suspended .* journal_mode = WAL/);
        expect([[], mode === "WAL" ? [] : [suspension]]).toContainEqual(await copy());
        await expectProgress();
      }
      expect(read("errors")).toBe("");
    },
  );

  test("do not disturb an app that is not writing", async () => {
    await start("shop", "sleep 600");
    expect(await copy()).toEqual([]);
  });

  /** Leaves a transaction open that has spilled half of its changes into the file. */
  async function beginLargeWrite(mode: string) {
    const writer = spawn("sqlite3", [source()]);
    writer.stdin.write(`.output /dev/null\nPRAGMA journal_mode = ${mode}; PRAGMA cache_size = 5;
      BEGIN; UPDATE t SET n = 1 WHERE rowid <= 1500;\n.output\nSELECT 1;\n`);
    await once(writer.stdout, "data");
    return writer;
  }

  test("undo a transaction that is in progress", async () => {
    const writer = await beginLargeWrite("DELETE");
    await copy().finally(() => writer.stdin.end());
    await once(writer, "exit");
  });

  test("wait for a transaction whose journal is in memory", async () => {
    const writer = await beginLargeWrite("MEMORY");
    const copying = copy();
    await vi.waitUntil(() => existsSync(at("agent/suspended")), { ...patience, interval: 5 });
    writer.stdin.end("UPDATE t SET n = -1 WHERE rowid > 1500; COMMIT;");
    await copying;
  });

  test("take a lock and say so if no agent can suspend the app", async () => {
    const loop = `while echo "${transfer}"; do sleep 0.005; done`;
    const script = `${loop} | sqlite3 -cmd ".timeout 30000" "$0"`;
    const writer = spawn("sh", ["-c", script, source()], { detached: true, stdio: "ignore" });
    try {
      await vi.waitUntil(() => existsSync(`${source()}-journal`), patience);
      expect(await copy(at("absent"))).toEqual([expect.stringMatching(/was locked .* = WAL/)]);
    } finally {
      process.kill(-(writer.pid as number), "SIGKILL");
    }
  });

  test("suspend no other app, and resume this one if the backup is killed", async () => {
    const [own, other] = [await start("shop", "sleep 600"), await start("blog", "sleep 600")];
    const socket = await requestSuspension(own);
    expect(isSuspended(other)).toBe(false);
    socket.destroy();
    await vi.waitUntil(() => !isSuspended(own), patience);
  });

  test("resume the app if the backup hangs", async () => {
    const pid = await start("shop", "sleep 600");
    await once((await requestSuspension(pid)).resume(), "close");
    expect(isSuspended(pid)).toBe(false);
  });

  test("resume the app when an agent starts after one was killed in a suspension", async () => {
    const pid = await start("shop", "sleep 600");
    writeFileSync(at("agent/suspended"), "shop");
    process.kill(pid, "SIGSTOP");
    await vi.waitUntil(() => isSuspended(pid), patience);
    const system = { disk: systemDisk, network: systemNetwork, processes: systemProcesses() };
    const dependencies = { ...system, clock: systemClock, log: silentLogger };
    await (await serveSuspensions(at("agent"), dependencies)).close();
    expect(isSuspended(pid)).toBe(false);
  });
});
