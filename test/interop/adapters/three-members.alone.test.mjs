// Kills the leader of three members while all adapters serve requests. The test needs an idle machine,
// because it allows for the effects of only one election.
import { beforeEach, describe, expect, test } from "vitest";
import { KeyvPortal } from "../../../src/adapters/keyv.ts";
import { portalDriver } from "../../../src/adapters/unstorage.ts";
import { isUnavailable } from "../../../src/index.ts";
import { useStore } from "./all-adapters.mjs";
import { startLimitedApp } from "./rate-limit-tests.mjs";
import { startSessionApp } from "./session-tests.mjs";
import { require } from "./support.mjs";
import { connectTo, restartMembers, startThreeMembers } from "./three-members.mjs";

describe("three members", () => {
  const store = useStore(startThreeMembers);
  beforeEach(() => restartMembers(store));

  test.each(["leader", "follower"])("a kill fails no web request through a %s", async (role) => {
    const leader = await connectTo(store, role);
    const { steps, limiter } = await openWorkload(store.client);
    let [rounds, endRound] = [0, Number.POSITIVE_INFINITY];
    const lanes = steps.map(async (step) => {
      let done = 0;
      for (; rounds < endRound; rounds++) await step(++done);
      return done;
    });
    const killing = expect
      .poll(() => rounds)
      .toBeGreaterThan(100)
      .then(() => leader.kill())
      .then(() => {
        endRound = rounds + 200;
      });
    const [counts] = await Promise.all([Promise.all(lanes), killing]);
    const requests = counts.slice(0, 4).reduce((sum, count) => sum + count);
    // Each of the four requests in flight at the kill may have been counted twice.
    const extraHits = (await limiter.getKey("ann")).totalHits - requests;
    expect([0, 1, 2, 3, 4]).toContain(extraHits);
  });
});

/** Resolves to four steps for each adapter, starting with the limiter's. A step checks its result. */
async function openWorkload(client) {
  const options = { limit: 1e9, windowMs: 3_600_000, keyGenerator: () => "ann" };
  const { send, limiter } = await startLimitedApp(client, options);
  const { logIn } = await startSessionApp(client);
  const keyv = new (require("keyv").Keyv)(new KeyvPortal(client), { throwOnErrors: true });
  const storage = require("unstorage").createStorage({ driver: portalDriver(client) });
  const lanes = ["a", "b", "c", "d"];
  const users = await Promise.all(lanes.map(logIn));
  const steps = [
    ...lanes.map(() => async () => expect((await send("/")).status).toBe(200)),
    ...users.map((user) => async (round) => {
      expect((await user.send(`/set?round=${round}`)).status).toBe(200);
      expect(await user.read()).toEqual({ user: "ann", round: String(round) });
    }),
    ...lanes.map((key) =>
      mayFailOnce(async (round) => {
        await keyv.set(key, round, 600_000);
        expect(await keyv.get(key)).toBe(round);
        await keyv.delete(key);
      }),
    ),
    ...lanes.map((key) =>
      mayFailOnce(async (round) => {
        await storage.setItem(key, round);
        expect(await storage.getItem(key)).toBe(round);
      }),
    ),
  ];
  return { steps, limiter };
}

/** An unconditional write that is in flight at the kill fails, because it is never sent twice. */
function mayFailOnce(step) {
  let failures = 0;
  return (round) =>
    step(round).catch((error) => {
      if (!isUnavailable(error) || error.notExecuted || ++failures > 1) throw error;
    });
}
