// Tests how long a closing cluster member waits for a proposal that has no result.

import { expect, test } from "vitest";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import { ProposalDrain } from "./proposal-drain.ts";

test.each([
  { leader: 2n, pending: 1, waitMs: 8000 },
  { leader: 0n, pending: 1, waitMs: 2000 },
  { leader: 2n, pending: 0, waitMs: 2000 },
])("waits longer only for a result that can arrive: %o", async ({ leader, pending, waitMs }) => {
  const clock = new ManualClock();
  const drain = new ProposalDrain(
    { requestTimeoutMs: 8000 },
    {
      clock,
      raw: { leader },
      loop: { isSingleMember: false, isIdle: false },
      proposals: { waiting: 0, pending },
      writes: { waiting: 0 },
      lateReplies: [],
    },
  );
  const ended = drain.wait({ hasClients: true }).then(() => clock.now());
  await clock.pass(20_000);
  expect(await ended).toBe(waitMs);
});
