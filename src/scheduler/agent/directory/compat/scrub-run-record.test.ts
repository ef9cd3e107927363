import { expect, test } from "vitest";
import { readTextFile, writeTextFile } from "../../../../io/disk/text-file.ts";
import { MemoryDisk } from "../../../../io/testing/memory-disk.ts";
import { RunFiles } from "../../instance/run-files.ts";
import { scrubRunRecord } from "./scrub-run-record.ts";

const record = {
  worker: "demo",
  slot: "0",
  generation: 2,
  fencingToken: 7,
  whenCutOff: "stop" as const,
  restarts: 1,
  restartsAsked: 3,
  pid: 4711,
  startTime: "88",
  bootId: "boot",
  startedAt: 1_700_000_000_000,
  readySince: 1_700_000_000_500,
};

test("reads an old record that contains the environment, and rewrites it without that", async () => {
  const disk = new MemoryDisk(1);
  await disk.makeFolder("/i");
  const environment = { PASSWORD: "hidden" };
  const more = { instance: { environment, spec: {} }, context: { environment } };
  const old = JSON.stringify({ ...record, ...more });
  await writeTextFile(disk, "/i/run.json", old);
  const part = await disk.open("/i/run.json.part", "create-exclusive");
  await part.write(Buffer.from(old), 0, old.length, 0);
  await part.close();
  const files = new RunFiles("/i", disk);
  expect(await files.readRun()).toEqual(record);
  await scrubRunRecord("/i", disk);
  expect(JSON.parse((await readTextFile(disk, "/i/run.json")) ?? "")).toEqual(record);
  expect(await disk.list("/i")).toEqual(["run.json"]);
  expect(await files.readRun()).toEqual(record);
});
