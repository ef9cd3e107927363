import cluster from "node:cluster";
import { expect, test, vi } from "vitest";
import type { Program } from "../shared/protocols/worker-messages.ts";
import { forkChild } from "./fork-child.ts";

vi.mock("node:cluster", () => ({
  // The policy is Windows' default.
  default: { SCHED_RR: 2, schedulingPolicy: 1, setupPrimary() {}, fork: () => ({ on() {} }) },
}));

test("the primary distributes the connections on Windows too, so that a reload can drain", () => {
  const rules = { numberAs: "INDEX" } as Program["rules"];
  forkChild({ generation: 1, rules, command: [process.execPath, "app.js"], environment: {} }, 0);
  expect(cluster.schedulingPolicy).toBe(cluster.SCHED_RR);
});
