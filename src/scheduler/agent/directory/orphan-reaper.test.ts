import { expect, test } from "vitest";
import { silentLogger } from "../../../base/log/logger.ts";
import { readTextFile, writeTextFile } from "../../../io/disk/text-file.ts";
import { MemoryDisk } from "../../../io/testing/memory-disk.ts";
import { systemClock } from "../../../io/time/clock.ts";
import { parseRunRecord } from "../instance/run-record.ts";
import { TableMachine } from "../instance/testing/table-machine.ts";
import { OrphanReaper } from "./orphan-reaper.ts";

const files = { first: "/data/instances/web/0/run.json", second: "/data/instances/web/1/run.json" };

function open() {
  const disk = new MemoryDisk(1);
  const processes = new TableMachine();
  const write = async (file: string, slot: string, pid: number): Promise<void> => {
    await disk.makeFolder(file.replace("/run.json", ""));
    const numbers = { generation: 1, startedAt: 1, restarts: 0, restartsAsked: 0 };
    const run = { worker: "web", slot, whenCutOff: "stop", bootId: "boot", pid, ...numbers };
    const text = JSON.stringify({ ...run, fencingToken: pid, startTime: `start of ${pid}` });
    await writeTextFile(disk, file, text);
  };
  const pidIn = async (file: string) => parseRunRecord((await readTextFile(disk, file)) ?? "")?.pid;
  const world = { disk, processes, clock: systemClock, log: silentLogger };
  return { processes, write, pidIn, orphans: new OrphanReaper("/data", world) };
}

test("keeps the record of a run that starts while orphans are still being killed", async () => {
  const { processes, write, pidIn, orphans } = open();
  await write(files.first, "0", 5_000_010);
  await write(files.second, "1", 5_000_011);
  processes.add(5_000_011);
  const { signal } = processes;
  let written: Promise<void> | undefined;
  processes.signal = (...args) => {
    // Meanwhile the agent gets a new order for web/0, whose previous run was already dead.
    written ??= write(files.first, "0", 5_000_012);
    void written.then(() => signal(...args));
    return true;
  };
  await orphans.killAllExcept((run) => run.fencingToken === 5_000_012);
  expect(await pidIn(files.first)).toBe(5_000_012);
  expect(await pidIn(files.second)).toBeUndefined();
});

test("kills a process that left the process group", async () => {
  const { processes, write, orphans } = open();
  await write(files.first, "0", 5_000_010);
  processes.add(5_000_077, { marks: ["/data/instances/web/0"] });
  await orphans.killLeaseBound();
  expect(processes.rows.size).toBe(0);
});
