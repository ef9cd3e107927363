import { expect, test } from "vitest";
import { PlanWorld } from "../../planner/testing/plan-world.ts";
import type { WorkerRecord } from "../../shared/model/records.ts";
import { adoptWorkers, describeWorkers } from "./adopt-workers.ts";
import { parseAppFile } from "./app-file.ts";

test("a worker that becomes an app does not lose its dump command", async () => {
  const world = new PlanWorld();
  world.worker({ name: "shop", dumpCommand: "pg_dump" });
  const { store } = world.author;
  const record = world.record("shop") as WorkerRecord;
  expect((await describeWorkers(store, record)).settings).toMatchObject({ dump: "pg_dump" });
  const adopt = (lines: string) => {
    const file = parseAppFile(`${lines}\nprocesses: { main: run }`, "portal.yaml", "shop");
    return adoptWorkers(store, file, record.spec, false);
  };
  await expect(adopt("")).rejects.toThrow("shop would lose its dump command");
  await expect(adopt("dump: ./other")).resolves.toEqual({});
});
