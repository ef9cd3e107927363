import { expect, test } from "vitest";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import type { PeerHealth } from "../../peer/types.ts";
import { advanceFirstElection } from "./first-election.ts";

function world(initialElectionTickAdvance = true) {
  const options = { initialElectionTickAdvance, electionTimeoutMs: 1000, heartbeatMs: 100 };
  const clock = new ManualClock();
  const state = { ticks: 0, active: 0, isLeaderless: true };
  const member = {
    peers: () =>
      Array.from(
        { length: state.active },
        (_, i): PeerHealth => ({
          id: BigInt(i + 2),
          activeSinceMs: 0,
          roundTripMs: undefined,
          clockDriftMs: undefined,
        }),
      ),
    get leader() {
      return state.isLeaderless ? 0n : 2n;
    },
  };
  const core = {
    tick: () => {
      state.ticks += 1;
    },
  };
  const timer = advanceFirstElection(options, clock, member, core);
  return { clock, state, timer };
}

test("advances the election timer once when two peers are connected", () => {
  const { clock, state } = world();
  clock.advance(200);
  state.active = 1;
  clock.advance(200);
  expect(state.ticks).toBe(0);
  state.active = 2;
  clock.advance(50);
  expect(state.ticks).toBe(8);
  clock.advance(10_000);
  expect(state.ticks).toBe(8);
});

test("leaves the election timer alone if there is a leader, after 5 s, when cancelled or when disabled", () => {
  const led = world();
  led.state.isLeaderless = false;
  led.state.active = 2;
  led.clock.advance(6000);
  const late = world();
  late.clock.advance(6000);
  late.state.active = 2;
  late.clock.advance(1000);
  const stopped = world();
  stopped.timer.cancel();
  stopped.state.active = 2;
  stopped.clock.advance(1000);
  const off = world(false);
  off.state.active = 2;
  off.clock.advance(1000);
  expect([led, late, stopped, off].map((one) => one.state.ticks)).toEqual([0, 0, 0, 0]);
});
