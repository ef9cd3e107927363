// Compares the p99 latency of small puts on a compacting member with that on an identical baseline
// member, which does not compact.
//
// A virtual machine's speed varies within seconds by more than the cost of a compaction. The two
// members therefore run in short alternating turns, and each is stopped with SIGSTOP while the
// other runs.
import { setTimeout as sleep } from "node:timers/promises";
import { stolenSeconds } from "./process-stats.mjs";
import { percentile } from "./rows.mjs";

const turnMs = 2500;
/**
 * Warm-up time per member. The baseline member was filled last and needs this long to finish
 * merging its tables.
 */
const settleMs = 20_000;

/**
 * Compacts `busy` and measures both members. `busy` and `baseline` are StoreLoads of members with
 * the same data. The result's `seconds` counts only the time in which the compacting member was
 * running.
 */
export async function measureCompactionLatency(busy, baseline, revision) {
  const [compacting, resting] = [new AlternatingLoad(busy), new AlternatingLoad(baseline)];
  try {
    // Discard the warm-up. JIT compilation and the merges left over from the fill would inflate the
    // baseline.
    for (const turns of [compacting, resting]) await turns.runTurn(settleMs);
    for (const turns of [compacting, resting]) turns.reset();
    let seconds;
    const done = busy.compact(revision).finally(() => {
      seconds = compacting.seconds;
    });
    done.catch(() => {}); // The rejection is handled by the await below.
    // Run for two more turns after the compaction ends, to include the time in which its disk space
    // is released.
    for (let left = 2; left > 0; left -= seconds === undefined ? 0 : 1) {
      await compacting.runTurn(turnMs);
      await resting.runTurn(turnMs);
    }
    await done;
    return { seconds, busy: compacting.figures, baseline: resting.figures };
  } finally {
    for (const { server } of [busy, baseline]) process.kill(server.pid, "SIGCONT");
  }
}

class AlternatingLoad {
  #load;
  #timesMs = [];
  #ranMs = 0;
  #stolenSeconds = 0;
  #turnStartedMs;

  constructor(load) {
    this.#load = load;
    process.kill(load.server.pid, "SIGSTOP");
  }

  async runTurn(ms) {
    const { pid } = this.#load.server;
    const stolenBefore = stolenSeconds();
    this.#turnStartedMs = performance.now();
    process.kill(pid, "SIGCONT");
    this.#timesMs.push(...(await this.#load.putTimesDuring(() => sleep(ms))));
    process.kill(pid, "SIGSTOP");
    this.#ranMs += performance.now() - this.#turnStartedMs;
    this.#turnStartedMs = undefined;
    this.#stolenSeconds += stolenSeconds() - stolenBefore;
  }

  reset() {
    this.#timesMs = [];
    this.#ranMs = this.#stolenSeconds = 0;
  }

  get seconds() {
    const nowMs = performance.now();
    return (this.#ranMs + nowMs - (this.#turnStartedMs ?? nowMs)) / 1000;
  }

  /**
   * The p99 latency and the CPU steal time, as a percentage of one core. A few percent of steal
   * time is enough to raise the p99 of both members.
   */
  get figures() {
    const sorted = this.#timesMs.toSorted((a, b) => a - b);
    const stolenPercent = (100 * this.#stolenSeconds) / this.seconds;
    return { p99Ms: percentile(sorted, 99), stolenPercent };
  }
}
