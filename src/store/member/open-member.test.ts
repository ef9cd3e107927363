// Fails a member's start at every disk operation and at each refusal. Nothing may stay open, and
// the next start in the same process must find the data.

import { readFileSync } from "node:fs";
import { dirname } from "node:path";
import { brotliDecompressSync } from "node:zlib";
import { expect, test } from "vitest";
import { byLength } from "../../../test/support/length.ts";
import { encodeUint64 } from "../../base/bytes.ts";
import type { Disk, DiskFile } from "../../io/disk/disk.ts";
import { ManualClock } from "../../io/testing/manual-clock.ts";
import { MemoryDisk, systemError } from "../../io/testing/memory-disk.ts";
import { NoTransport } from "../peer/no-peers.ts";
import { BboltWriter } from "../storage/bbolt/bbolt-writer.ts";
import { LsmDatabaseFiles } from "../storage/lsm/lsm-database-files.ts";
import { openWal } from "../wal/testing/open-wal.ts";
import { type MemberDependencies, type MemberOptions, openMember } from "./open-member.ts";
import { dump, putCommand, testOptions, turns } from "./testing/member-world.ts";

const folder = "/data/member/wal";
const segment = "0000000000000000-0000000000000000.wal";

/** A process that tracks what its members hold, on a disk that can fail at any operation. */
class Process {
  readonly memory: MemoryDisk;
  readonly clock = new ManualClock();
  readonly held = new Set<{ readonly name: string }>();
  options = testOptions;
  /** The operations from `failsFrom` to `failsTo` fail. */
  failsFrom = Number.POSITIVE_INFINITY;
  failsTo = Number.POSITIVE_INFINITY;
  operations = 0;

  constructor(seed = 1) {
    this.memory = new MemoryDisk(seed);
  }

  open(options: Partial<MemberOptions> = {}, more: Partial<MemberDependencies> = {}) {
    const { clock } = this;
    const disk = this.#failing<Disk>(this.memory);
    return openMember(
      { ...this.options, ...options },
      {
        clock,
        disk,
        databases: new LsmDatabaseFiles({}, { disk, clock }),
        lockFolder: async (path) => ({ release: this.#hold(`lock of ${path}`) }),
        createTransport: () => Object.assign(new NoTransport(), { close: this.#hold("transport") }),
        ...more,
      },
    );
  }

  /** Starts a member, writes `key` if given, closes the member and returns its keys. */
  async run(key?: string): Promise<string[]> {
    const { replica, close } = await this.open();
    for (let i = 0; i < 1000 && !replica.canReadNow(); i++) await turns(1);
    if (key) await replica.proposeAsync(...putCommand(key, "v"));
    const keys = dump(replica).map((one) => one.key);
    await close();
    return keys;
  }

  /** Returns a new process with the same options and a copy of the files. */
  async copy(): Promise<Process> {
    const copy = Object.assign(new Process(), { options: this.options });
    const copyTree = async (path: string): Promise<void> => {
      const names = await this.memory.list(path);
      for (const name of names) await copyTree(`${path}/${name}`);
      if (names.length > 0) return;
      await copy.memory.makeFolder(dirname(path));
      copy.memory.replace(path, Buffer.from(this.memory.bytesOf(path)));
    };
    if (await this.memory.exists("/data")) await copyTree("/data");
    return copy;
  }

  async expectNothingOpen(when: string): Promise<void> {
    await turns(3);
    expect([...this.held], when).toEqual([]);
    expect(this.clock.timers, when).toBe(0);
  }

  #hold(name: string): () => Promise<void> {
    const resource = { name };
    this.held.add(resource);
    return async () => void this.held.delete(resource);
  }

  #failing<T extends Disk | DiskFile>(target: T, onClose?: () => Promise<void>): T {
    const call = async (name: string, method: () => Promise<unknown>, path: unknown) => {
      // As with close(2), a failed close still releases the file.
      if (name === "close") await Promise.all([onClose?.(), method()]);
      const at = this.operations++;
      if (at >= this.failsFrom && at <= this.failsTo) throw systemError("EIO", name);
      const result = await method();
      return name === "open" ? this.#failing(result as DiskFile, this.#hold(`${path}`)) : result;
    };
    return new Proxy(target, {
      get(_, name: string) {
        const method = Reflect.get(target, name) as (...args: unknown[]) => Promise<unknown>;
        if (method === undefined || name === "readNow") return method?.bind(target);
        return (...args: unknown[]) => call(name, () => method.apply(target, args), args[0]);
      },
    });
  }
}

/** Leaves the directory as etcd would before its first commit: a log and an empty database. */
async function convertToEtcd(process: Process): Promise<void> {
  const { memory: disk } = process;
  for (const name of ["db", "tables", "snap/db"]) await disk.remove(`/data/member/${name}`);
  const writer = await BboltWriter.create({ disk, path: "/data/member/snap/db" });
  writer.bucket("meta").add(Buffer.from("consistent_index"), encodeUint64(0));
  await writer.finish();
}

async function copyFormatOne({ memory }: Process): Promise<void> {
  await memory.makeFolder(folder);
  for (const name of ["db", `wal/${segment}`]) {
    const url = new URL(`../../../test/released/1/data/users/member/${name}.br`, import.meta.url);
    memory.replace(`/data/member/${name}`, brotliDecompressSync(readFileSync(url)));
  }
}

const situations: Record<string, (process: Process) => Promise<unknown>> = {
  "a first start": async () => {},
  "a first start with a WAL directory": async (process) => {
    process.options = { ...testOptions, walDir: "/logs/wal" };
  },
  "a restart with a torn write": async (process) => {
    await process.run("a");
    process.memory.bytesOf(`${folder}/${segment}`).fill(7, 4096, 4200);
  },
  "a forced start": async (process) => {
    const other = { name: "other", peerUrls: ["http://other:2380"] };
    const initialCluster = [...testOptions.initialCluster, other];
    const member = await process.open({ initialCluster });
    await turns(5);
    await member.close();
    process.options = { ...testOptions, forceNewCluster: true };
  },
  "an interrupted snapshot installation": async (process) => {
    process.options = { ...testOptions, snapshotCount: 1 };
    const { replica, close } = await process.open();
    await replica.proposeAsync(...putCommand("a", "v"));
    await replica.whenCompacted();
    await close();
    await process.memory.rename("/data/member/db", "/data/member/db.next");
  },
  "a takeover of etcd's data": async (process) => {
    await process.run("a");
    await convertToEtcd(process);
  },
  // This one has hundreds of operations, a sample of which copy-lmdb.test.ts fails in every run.
  ...byLength({ short: {}, full: {}, long: { "a conversion of format 1": copyFormatOne } }),
};

test.each(Object.entries(situations))("%s can fail at any disk operation", async (_, prepare) => {
  const prepared = new Process();
  await prepare(prepared);
  const keys = await (await prepared.copy()).run();
  const stride = byLength({ short: 11, full: 4, long: 1 });
  for (let at = 0, isReached = true; isReached; at += stride) {
    // A disk that stays broken makes the cleanup fail too.
    for (const count of [1, Number.POSITIVE_INFINITY]) {
      const process = await prepared.copy();
      process.failsFrom = at;
      process.failsTo = at + count - 1;
      const member = await process.open().catch(() => undefined);
      isReached = process.operations > process.failsFrom;
      await member?.close().catch(() => {});
      const when = `after ${count} failures from operation ${at}`;
      await process.expectNothingOpen(when);
      process.failsFrom = Number.POSITIVE_INFINITY;
      await expect(process.run(), when).resolves.toEqual(keys);
    }
  }
});

const refuse = () => {
  throw new Error("refused");
};

test.each(["beforeOpening", "createTransport", "checkData"])(
  "a start that %s refuses leaves nothing open",
  async (hook) => {
    const process = new Process();
    await process.run("a");
    await expect(process.open({}, { [hook]: refuse })).rejects.toThrow("refused");
    await process.expectNothingOpen(hook);
    expect(await process.run()).toEqual(["a"]);
  },
);

test.each<[string, Partial<MemberOptions>]>([
  ["it was created for member", { clusterToken: "other" }],
  ["couldn't find local name", { name: "other" }],
  ["cannot fetch cluster info", { clusterState: "existing" }],
])("a member with an empty log that reports %j leaves nothing open", async (text, options) => {
  const process = new Process();
  await expect(process.open({}, { createTransport: refuse })).rejects.toThrow("refused");
  await expect(process.open(options)).rejects.toThrow(text);
  await process.expectNothingOpen(text);
  expect(await process.run("a")).toEqual(["a"]);
});

test.each([
  ["the log is missing", folder],
  ["the log relies on a database", "/data/member/db"],
  ["is missing", "/data/member/tables"],
])("a member that reports %j leaves nothing open", async (text, path) => {
  const process = new Process();
  await process.run("a");
  const { wal } = await openWal({ folder }, { disk: process.memory });
  await wal.saveSnapshot({ index: 1, term: 1, confState: Buffer.alloc(0) });
  await wal.close();
  await process.memory.rename(path, "/aside");
  await expect(process.open()).rejects.toThrow(text);
  await process.expectNothingOpen(text);
  await process.memory.rename("/aside", path);
  expect(await process.run()).toEqual(["a"]);
});

test.each([undefined, "/logs/of/one/wal"])(
  "the first write survives a power failure in new directories (WAL directory: %s)",
  async (walDir) => {
    for (let seed = 0; seed < 10; seed++) {
      const process = new Process(seed);
      process.options = { ...testOptions, dataDir: "/var/lib/data", walDir };
      process.memory.reordersNames = true;
      const { replica, close } = await process.open();
      await replica.proposeAsync(...putCommand("a", "v"));
      process.failsFrom = 0;
      await close().catch(() => {});
      process.memory.crash();
      process.failsFrom = Number.POSITIVE_INFINITY;
      expect(await process.run()).toEqual(["a"]);
    }
  },
);
