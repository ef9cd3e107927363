import { expect, test } from "vitest";
import { MemberWorld } from "../../member/testing/member-world.ts";
import { healthSourceOf } from "./health-source.ts";

test("distinguishes a starting member from a stopped one", async () => {
  const world = new MemberWorld(1, {});
  await world.open();
  const { replica } = world;
  const starting = { isReady: false, isStopped: replica.isStopped };
  await expect(healthSourceOf(starting as never, 1).read(true)).rejects.toThrow("still starting");
  world.crash();
  replica.fail(new Error("the disk is gone"));
  await expect(healthSourceOf(replica, 1).read(true)).rejects.toThrow("server stopped");
});
