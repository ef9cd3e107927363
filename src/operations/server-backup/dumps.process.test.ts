// Saves and loads dumps with the real restic and a real agent. test/deploy/django.test.mjs covers a cluster.

import { createHash, randomBytes } from "node:crypto";
import {
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, beforeEach, describe, expect, test, vi } from "vitest";
import { ignoreStalls } from "../../../test/support/ignore-stalls.ts";
import { removeFolder } from "../../../test/support/remove-folder.ts";
import { silentLogger } from "../../base/log/logger.ts";
import { runCommandLine } from "../../cli/cli.ts";
import { testIo } from "../../cli/testing/test-io.ts";
import { Client } from "../../client/client.ts";
import { streamProgram } from "../../io/process/stream-program.ts";
import { ManualClock } from "../../io/testing/manual-clock.ts";
import { Portal } from "../../portal.ts";
import type { Agent } from "../../scheduler/agent/agent.ts";
import { openAgent } from "../../scheduler/agent/open-agent.ts";
import { readClusterState } from "../../scheduler/planner/state/cluster-state.ts";
import { ClientStore } from "../../scheduler/shared/store/client-store.ts";
import { backUpServer } from "./back-up-server.ts";
import { type Dump, listDumps } from "./dumps-catalog.ts";
import { loadDump } from "./dumps-load.ts";
import { type DumpDependencies, forgetOldDumps, saveDumps } from "./dumps-save.ts";
import { Repository } from "./repository.ts";
import { serverFiles } from "./server-files.ts";
import { createTestRepository, hasBackupPrograms } from "./testing/test-repository.ts";

ignoreStalls();

const digest = (bytes: Buffer) => createHash("sha256").update(bytes).digest("hex");
const failed = ["the dump of shop failed"];

// The first test saves the only good dump, and the later ones must leave it as it is.
describe.skipIf(!hasBackupPrograms)("an app's dumps", () => {
  const contents = randomBytes(12_000_000);
  let folder: string;
  let portal: Portal;
  let client: Client;
  let store: ClientStore;
  let agent: Agent;
  let repository: Repository;
  let warnings: string[];
  const writer = { tags: ["id=one", "cluster=a"], warn: (text: string) => warnings.push(text) };
  const path = (name: string) => join(folder, name);
  const dumps = async () => listDumps(await repository.list());
  const appears = (name: string) => expect.poll(() => existsSync(path(name))).toBe(true);

  async function command(...words: string[]) {
    const { io, err } = testIo({ env: { PORTAL_ENDPOINTS: portal.endpoints.join() } });
    expect(await runCommandLine(words, io), err()).toBe(0);
  }

  function save(script: string, options: Partial<DumpDependencies> = {}) {
    writeFileSync(path("script"), script);
    return saveDumps("a", writer, { store, repository, ...options });
  }

  function load(line: string, confirm = async (_: Dump) => {}) {
    const author = { store, by: "test", now: Date.now, events: { write: async () => {} } };
    const note = (bytes: Buffer) => warnings.push(String(bytes));
    const dependencies = { author, repository, confirm, onOutput: note, onErrors: note };
    return loadDump({ worker: "shop", line: `cd ${folder}; ${line}` }, dependencies);
  }

  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), "portal-dumps-"));
    writeFileSync(path("contents"), contents);
    portal = await Portal.start({ memory: true });
    client = new Client({ endpoints: portal.endpoints });
    store = new ClientStore(client);
    const limits = { leaseTtlMs: 60_000, reserveCpu: 0, reserveMemoryBytes: 0 };
    const machine = { dataFolder: path("agent"), environment: process.env };
    agent = await openAgent(
      { name: "one", version: "1", labels: {}, endpoints: "", plans: true, ...limits, ...machine },
      { store, log: silentLogger },
    );
    await agent.registered;
    const dump = `dumpCommand=cd ${folder}; . ./script`;
    await command("worker", "create", "shop", "--", "sleep", "600");
    await command("worker", "set", "shop", dump);
    repository = new Repository(createTestRepository(folder));
  });

  beforeEach(() => {
    warnings = [];
    vi.restoreAllMocks();
  });

  afterAll(async () => {
    await agent.end("stop-workers");
    await client.close();
    await portal.close();
    await removeFolder(folder);
  });

  test("binary output is saved once an hour, and loaded exactly", async () => {
    expect(await save("cat contents; echo noise >&2", { isHourly: true })).toEqual([]);
    expect(await save("exit 1", { isHourly: true })).toEqual([]);
    const dump = await load("cat > loaded");
    expect(dump).toMatchObject({ bytes: contents.length, hostname: "dump:shop" });
    expect(digest(readFileSync(path("loaded")))).toBe(digest(contents));
    // Every release selects a server's snapshots by these tags.
    expect([dump.tags, dump.receipt.tags].join()).not.toMatch(/\b(id=|data=|store)/);
    vi.spyOn(Date, "now").mockReturnValue(Date.now() + 46 * 60_000);
    expect(await save("exit 1", { isHourly: true })).toEqual(failed);
  });

  test("a dump that fails or is empty is reported without its output", async () => {
    expect(await save("(cat contents; echo no password >&2; exit 3) | cat")).toEqual(failed);
    expect(await save("true")).toEqual(failed);
    expect(warnings).toEqual([
      "the dump of shop failed: its command exited with code 3\nno password",
      expect.stringContaining("it is empty"),
    ]);
  });

  test("a dump that hangs is stopped", async () => {
    const clock = new ManualClock();
    const saving = save("trap 'touch stopped; exit' HUP; touch started; sleep 600 & wait", {
      clock,
    });
    await appears("started");
    clock.advance(30 * 60_000);
    expect(await saving).toEqual(failed);
    expect(warnings.join()).toContain("printed nothing for 30 minutes");
    await appears("stopped");
  });

  test("a snapshot of a stream that was cut off is no dump", async () => {
    // restic reads end of file and succeeds, as it can when the backup is killed.
    const write = repository.write.bind(repository);
    vi.spyOn(repository, "write").mockImplementationOnce(async (words) => {
      await write(words, writer, (command, options = {}) =>
        streamProgram(command, options, (restic) => restic.write(contents.subarray(0, 1000))),
      );
      throw new Error("killed");
    });
    const before = await repository.list();
    expect(await save("cat contents")).toEqual(failed);
    expect(await repository.list()).toHaveLength(before.length + 1);
    vi.spyOn(Date, "now").mockReturnValue(Date.now() + 25 * 3_600_000);
    await forgetOldDumps(repository, writer);
    const left = await repository.list();
    expect([left.length, listDumps(left).map((it) => it.bytes)]).toEqual([2, [contents.length]]);
  });

  test("a load reports a command that fails or ignores the dump, and obeys a refusal", async () => {
    await expect(load("echo denied >&2; exit 2")).rejects.toThrow("exited with code 2");
    expect(warnings).toEqual(["denied\n"]);
    await expect(load("true")).rejects.toThrow("before it had read the whole dump");
    await expect(load("touch ran", () => Promise.reject(new Error("no")))).rejects.toThrow("no");
    expect(existsSync(path("ran"))).toBe(false);
  });

  test("a load whose second read fails never passes on the end of the input", async () => {
    const read = repository.read.bind(repository);
    let reads = 0;
    vi.spyOn(repository, "read").mockImplementation(async (words, run) => {
      const output = await read(words, run);
      if (words[0] === "dump" && ++reads === 2) throw new Error("the location is gone");
      return output;
    });
    const line = "trap 'touch hung-up; exit' HUP; cat > /dev/null && touch committed";
    await expect(load(line)).rejects.toThrow("The load has failed: the location is gone");
    await appears("hung-up");
    expect(existsSync(path("committed"))).toBe(false);
  });

  test("a dump that differs from its receipt is not fed to the command", async () => {
    const all = await repository.list();
    const changed = (tag: string) => tag.replace(/^sha256=/, "sha256=0");
    vi.spyOn(repository, "list").mockResolvedValue(
      all.map((it) => ({ ...it, tags: it.tags?.map(changed) ?? [] })),
    );
    await expect(load("touch ran")).rejects.toThrow("nothing was loaded: the dump differs");
    expect(existsSync(path("ran"))).toBe(false);
  });

  test("a failed dump fails the backup, and the record from which the planner alerts", async () => {
    writeFileSync(path("script"), "echo secret >&2; exit 1");
    const server = {
      agent: "one",
      identity: "one",
      cluster: "a",
      files: serverFiles(path("agent")),
    };
    const none = { settingsPaths: [], saveStore: undefined, runInWorker: vi.fn() };
    const backup = backUpServer(server, { store, repository, warn: writer.warn, ...none });
    await expect(backup).rejects.toThrow("The backup has failed: the dump of shop failed");
    const record = (await readClusterState(store)).backups.get("one")?.value;
    expect([record?.error, record?.succeededAt]).toEqual([...failed, undefined]);
  });

  test("an unreachable repository fails the dump, and a stopped app makes none", async () => {
    renameSync(path("repository"), path("unmounted"));
    expect(await save("cat contents")).toEqual(failed);
    renameSync(path("unmounted"), path("repository"));
    await command("worker", "stop", "shop");
    expect(await save("cat contents")).toEqual([]);
    expect(warnings.at(-1)).toBe("shop is stopped, so it makes no dump");
    expect(await dumps()).toHaveLength(1);
  });

  test("a dump whose data is damaged at the location is not fed to the command", async () => {
    const packs = readdirSync(path("repository/data"), { recursive: true, withFileTypes: true });
    for (const pack of packs.filter((it) => it.isFile())) {
      const file = join(pack.parentPath, pack.name);
      const bytes = readFileSync(file);
      if (bytes.length < 1_000_000) continue;
      rmSync(file);
      writeFileSync(file, bytes.fill(0, 900_000, 900_100));
    }
    await expect(load("touch ran")).rejects.toThrow("so nothing was loaded: cannot read from");
    expect(existsSync(path("ran"))).toBe(false);
  });
});
