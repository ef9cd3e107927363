// For tests in which short deadlines, leases and elections run on real sockets, so that a ManualClock will not do.
// The system's clock is made to stand still while this process does: 100 ms are at least 25 turns of its event loop,
// however long it has to wait for a processor.
import { afterAll, beforeAll } from "vitest";
import { type Clock, systemClock } from "../../src/io/time/clock.ts";

const turnMs = 2;
const maxTurnMs = 4;

/** Holds for the whole file; call it before any hook. */
export function ignoreStalls(): void {
  // The leases of a store in another process do not wait.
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
    const look = () => {
      const leftMs = dueMs - systemClock.now();
      if (leftMs > 0) timer = real.setTimer(leftMs, look, options);
      else callback();
    };
    let timer = real.setTimer(delayMs, look, options);
    return { cancel: () => timer.cancel() };
  };
  return { clock: { now, setTimer }, turn };
}
