// Tests that an assignment has no process while a file that it uses is being moved.

import { expect, test, vi } from "vitest";
import { withResolvers } from "../../base/async/with-resolvers.ts";
import type { ReleaseUser } from "./releases/release-users.ts";
import { AgentWorld } from "./testing/agent-world.ts";

test("a paused instance stops, and starts again when the pause ends", async () => {
  const world = new AgentWorld();
  const users: (ReleaseUser | undefined)[] = [];
  const noteStarted = vi.fn();
  world.releases = {
    open: (_, user) => {
      users.push(user);
      const succeed = async () => {};
      const steps = { install: succeed, prepareStart: succeed, noteStopped: succeed };
      return { path: "/release", ...steps, noteStarted, close() {} };
    },
    prune: async () => {},
    close() {},
  };
  await world.registered(await world.start());
  world.order({ name: "web", run: { shell: "x" }, artifact: { sha256: "0".repeat(64) } });
  await world.clock.until(() => world.processes.living.length === 1);
  const resumed = withResolvers();
  let livingAtPause: number | undefined;
  void users[0]?.pause(resumed.promise).then(() => {
    livingAtPause = world.processes.living.length;
  });
  await world.clock.advance(30_000);
  expect([livingAtPause, world.processes.living.length]).toEqual([0, 0]);
  resumed.resolve();
  await world.clock.until(() => world.processes.living.length === 1);
  expect(noteStarted).toHaveBeenCalledTimes(2);
});
