// Tests how the data records of a lost server are adapted to its replacement.

import { expect, test } from "vitest";
import { PlanWorld } from "../../scheduler/planner/testing/plan-world.ts";
import { keys } from "../../scheduler/shared/model/keys.ts";
import { resetDataRecords } from "./restore-all-data.ts";

test("the records forget the old disks, and still promise the paths that were not placed", async () => {
  const world = new PlanWorld();
  const pin = { agent: "one", identity: "one" };
  const disks = { filled: [{ path: "uploads", inode: 7 }], volumes: ["/mnt"], problem: "missing" };
  const elsewhere = { agent: "two", identity: "two", paths: ["uploads"], ...disks };
  world.put(keys.data("shop"), { ...pin, paths: ["db", "uploads"], ...disks });
  world.put(keys.data("wiki"), elsewhere);
  // This record is from release 0.4.0, whose backup has only a link for the uploads.
  world.put(keys.data("blog"), { ...pin, paths: ["db", "old.tar", "uploads"] });
  world.worker({ name: "blog", keep: ["db", "uploads"] });
  await resetDataRecords(world.author.store, "one", { shop: ["db", "uploads"], blog: ["db"] });
  const reset = { ...pin, paths: ["db", "uploads"], filled: [] };
  const records = ["shop", "blog", "wiki"].map((name) => world.json(keys.data(name)));
  expect(records).toEqual([reset, reset, elsewhere]);
});
