import { expect, test } from "vitest";
import { MemberWorld } from "../../member/testing/member-world.ts";
import { healthSourceOf } from "./health-source.ts";

test("a starting member passes the local read, and a stopped one fails it", async () => {
  const world = new MemberWorld(1, {});
  await world.open();
  const { replica } = world;
  await healthSourceOf(replica, 1, { isStarting: true }).read(true);
  world.crash();
  replica.fail(new Error("the disk is gone"));
  await expect(healthSourceOf(replica, 1, { isStarting: false }).read(true)).rejects.toThrow(
    "server stopped",
  );
});
