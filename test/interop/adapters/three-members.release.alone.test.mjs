// Runs the tests of all adapters on three members, and kills or stops the leader during some of them.
// They need an idle machine, because a stopping leader has only 5 s to finish thousands of writes.
import { afterEach, beforeEach, describe } from "vitest";
import { testAdapters } from "./all-adapters.mjs";
import { connectTo, restartMembers, startThreeMembers } from "./three-members.mjs";

/**
 * The tests during which the leader is killed. The others that count or that have a short TTL cannot
 * tolerate a repeated write or an election.
 */
const killedTests = /a late save.*destroy/;
/** These make unconditional writes, which a kill can fail. The leader is stopped gracefully instead. */
const stoppedTests = /an object containing a buffer|namespaced clear|thousands/;

describe("three members", () => {
  let killed;
  const store = testAdapters(startThreeMembers);

  beforeEach(async ({ task }) => {
    const isKilled = killedTests.test(task.name);
    if (!isKilled && !stoppedTests.test(task.name)) return;
    const leader = await connectTo(store, "leader");
    // The kill follows the test's first write, so that it interrupts the next requests. On the same
    // connection, that write's reply arrives with its event.
    const watcher = store.client.watch({ all: true });
    await watcher.ready;
    killed = watcher[Symbol.asyncIterator]()
      .next()
      .then(() => (isKilled ? leader.kill() : leader.terminate()));
  });
  afterEach(async () => {
    await killed;
    await restartMembers(store);
  });
});
