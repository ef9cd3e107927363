// Makes `systemClock` pause while this process is stalled. This is for tests that use short
// deadlines, leases or elections on real sockets and therefore cannot use a `ManualClock`. With
// this clock, 100 ms always span at least 25 event loop turns, however long the process waits for a
// CPU.
import { afterAll, beforeAll } from "vitest";
import { type Clock, systemClock } from "../../src/io/time/clock.ts";

const turnMs = 2;
const maxTurnMs = 4;

/** Installs the clock for the whole test file. Call it before registering any hook. */
export function ignoreStalls(): void {
  // An external store's leases expire in real time, so the clock must not pause.
  if (process.env.PORTAL_TEST_STORE ?? process.env.PORTAL_TEST_ENDPOINTS) return;
  const real = { ...systemClock };
  let turns: NodeJS.Timeout;
  beforeAll(() => {
    const { clock, turn } = withoutStalls(real);
    turns = setInterval(turn, turnMs).unref();
    Object.assign(systemClock, clock);
  });
  afterAll(() => {
    clearInterval(turns);
    Object.assign(systemClock, real);
  });
}

function withoutStalls(real: Clock) {
  let turnedAtMs = real.now();
  let countedMs = turnedAtMs;
  const now = () => countedMs + Math.min(real.now() - turnedAtMs, maxTurnMs);
  const turn = () => {
    countedMs = now();
    turnedAtMs = real.now();
  };
  const setTimer: Clock["setTimer"] = (delayMs, callback, options) => {
    const dueMs = now() + delayMs;
    const check = () => {
      const leftMs = dueMs - systemClock.now();
      if (leftMs > 0) timer = real.setTimer(leftMs, check, options);
      else callback();
    };
    let timer = real.setTimer(delayMs, check, options);
    return { cancel: () => timer.cancel() };
  };
  return { clock: { now, setTimer }, turn };
}
