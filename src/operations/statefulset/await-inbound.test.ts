import { expect, test } from "vitest";
import { recordingLogger } from "../../base/testing/recording-logger.ts";
import { systemClock } from "../../io/time/clock.ts";
import { awaitInbound } from "./await-inbound.ts";

const network = { outboundOnlyPeers: () => [0xabn] };

test("the wait for a peer that never connects ends after a minute, with a warning", async () => {
  const { logger: log, lines } = recordingLogger();
  let nowMs = 0;
  const clock = { ...systemClock, now: () => nowMs };
  const waiting = awaitInbound(network, { clock, log }, new AbortController().signal);
  expect(lines("")).toMatchObject([{ level: "info" }]);
  nowMs = 60_000;
  await waiting;
  expect(lines("serving")).toMatchObject([{ level: "warn", reason: expect.stringMatching(/ab$/) }]);
});

test("the wait ends without a warning when the member stops", async () => {
  const { logger: log, lines } = recordingLogger();
  await awaitInbound(network, { clock: systemClock, log }, AbortSignal.timeout(1));
  expect(lines("serving")).toEqual([]);
});
