import { expect, test } from "vitest";
import { Random } from "../../../base/random.ts";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import { Ticker } from "./ticker.ts";

const [tickMs, electionTicks] = [100, 10];

/** Starts a ticker for a model of a follower, which records when its election timeout passes. */
function startFollower() {
  const clock = new ManualClock();
  const state = { elapsed: 0, timers: 0, hasLeader: true, timeoutsMs: [] as number[] };
  const ticker = new Ticker(tickMs, {
    clock,
    ticksUntilWork: () => (state.hasLeader ? Math.max(1, electionTicks - state.elapsed) : 1),
    tick() {
      if (++state.elapsed === electionTicks) state.timeoutsMs.push(clock.now());
    },
    onTimer: () => void state.timers++,
  });
  const hearLeader = () => {
    ticker.catchUp();
    state.elapsed = 0;
  };
  ticker.start();
  return { clock, ticker, state, hearLeader };
}

test("a follower wakes for every fifth tick, and times out when it would with one timer per tick", () => {
  for (let seed = 1; seed <= 50; seed++) {
    const random = new Random(seed);
    const { clock, state, hearLeader } = startFollower();
    for (let left = random.between(20, 60); left > 0; left--) {
      clock.advance(random.between(1, 100));
      hearLeader();
    }
    const lastMs = clock.now();
    expect(state.timers, `seed ${seed}`).toBeLessThanOrEqual(1 + lastMs / (5 * tickMs));
    clock.advance(3000);
    const expectedMs = (Math.floor(lastMs / tickMs) + electionTicks) * tickMs;
    expect(state.timeoutsMs, `seed ${seed}`).toEqual([expectedMs]);
  }
});

test("a stall of the process does not use up the election timeout", () => {
  const { clock, state, hearLeader } = startFollower();
  clock.advance(150);
  hearLeader();
  clock.stall(60_000);
  clock.advance(0);
  hearLeader();
  expect(state.timeoutsMs).toEqual([]);
});

test("a member that loses its leader gets each following tick on time", () => {
  const { clock, ticker, state, hearLeader } = startFollower();
  clock.advance(230);
  hearLeader();
  state.hasLeader = false;
  ticker.wakeAtNextTick();
  clock.advance(69);
  expect(state.elapsed).toBe(0);
  for (const ticks of [1, 2, 3]) {
    clock.advance(ticks === 1 ? 1 : tickMs);
    expect(state.elapsed).toBe(ticks);
  }
  ticker.cancel();
  expect(clock.timers).toBe(0);
});
