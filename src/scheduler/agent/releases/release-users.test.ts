import { expect, test, vi } from "vitest";
import { silentLogger } from "../../../base/log/logger.ts";
import { SteppedClock } from "../../../io/testing/stepped-clock.ts";
import { workerSpecSchema } from "../../shared/model/worker-spec.ts";
import { realReleaseSystem } from "../kept-data/release-system.ts";
import { type ReleaseUser, ReleaseUsers } from "./release-users.ts";

function userOf(name: string, dataOf?: string, pause: ReleaseUser["pause"] = async () => {}) {
  const spec = workerSpecSchema.parse({ name, dataOf, run: { shell: "x" } });
  return { order: { worker: name, slot: "0", generation: 1, spec }, pause: vi.fn(pause) };
}

test("a pause covers the slots that share the data, also those that arrive during it", async () => {
  const users = new ReleaseUsers("/unused", {
    ...realReleaseSystem,
    clock: new SteppedClock(),
    log: silentLogger,
  });
  const all = [userOf("web"), userOf("other"), userOf("late", "web"), userOf("after", "web")];
  for (const user of all.slice(0, 2)) users.add(user);
  await users.withPause("web", async (pause) => {
    await pause();
    users.add(all[2] as ReleaseUser);
  });
  users.add(all[3] as ReleaseUser);
  expect(all.map(({ pause }) => pause.mock.calls.length)).toEqual([1, 0, 1, 0]);
});

test("a slot that never stops fails the pause, and the others resume", async () => {
  const clock = new SteppedClock();
  const users = new ReleaseUsers("/unused", { ...realReleaseSystem, clock, log: silentLogger });
  const web = userOf("web");
  users.add(web);
  users.add(userOf("stuck", "web", () => new Promise(() => {})));
  const failure = users.withPause("web", (pause) => pause()).catch(String);
  await clock.advance(121_000);
  expect(await failure).toContain("did not stop within 120 s");
  await web.pause.mock.calls[0]?.[0];
});
