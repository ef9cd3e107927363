// The p99 of small puts during a compaction, beside that of a twin which does not compact. A virtual machine's speed changes
// within seconds by more than a compaction costs, so the two take short turns, each stopped (SIGSTOP) while the other runs.
import { setTimeout as sleep } from "node:timers/promises";
import { stolenSeconds } from "./process-stats.mjs";
import { percentile } from "./rows.mjs";

const turnMs = 2500;
/** The twin was filled last: it must have done with the merges of that. */
const settleMs = 20_000;

/** `busy` and `calm` are StoreLoads of members that hold the same. `seconds` is the time that the compaction has run. */
export async function compactionBesideCalm(busy, calm, revision) {
  const [compacting, resting] = [new Turns(busy), new Turns(calm)];
  try {
    // Not counted: the compiler and the merges that the load has left would raise what is compared with.
    for (const turns of [compacting, resting]) await turns.take(settleMs);
    for (const turns of [compacting, resting]) turns.forget();
    let seconds;
    const done = busy.compact(revision).finally(() => {
      seconds = compacting.seconds;
    });
    done.catch(() => {}); // it is awaited below
    // Two turns more, in which its space goes back to the disk.
    for (let left = 2; left > 0; left -= seconds === undefined ? 0 : 1) {
      await compacting.take(turnMs);
      await resting.take(turnMs);
    }
    await done;
    return { seconds, busy: compacting.figures, calm: resting.figures };
  } finally {
    for (const { server } of [busy, calm]) process.kill(server.pid, "SIGCONT");
  }
}

class Turns {
  #load;
  #timesMs = [];
  #ranMs = 0;
  #stolenSeconds = 0;
  #begunMs;

  constructor(load) {
    this.#load = load;
    process.kill(load.server.pid, "SIGSTOP");
  }

  async take(ms) {
    const { pid } = this.#load.server;
    const stolenBefore = stolenSeconds();
    this.#begunMs = performance.now();
    process.kill(pid, "SIGCONT");
    this.#timesMs.push(...(await this.#load.putTimesDuring(() => sleep(ms))));
    process.kill(pid, "SIGSTOP");
    this.#ranMs += performance.now() - this.#begunMs;
    this.#begunMs = undefined;
    this.#stolenSeconds += stolenSeconds() - stolenBefore;
  }

  forget() {
    this.#timesMs = [];
    this.#ranMs = this.#stolenSeconds = 0;
  }

  get seconds() {
    const nowMs = performance.now();
    return (this.#ranMs + nowMs - (this.#begunMs ?? nowMs)) / 1000;
  }

  /** With the share of a core that the machine's host took away: from a few percent on, it raises the p99 of both. */
  get figures() {
    const sorted = this.#timesMs.toSorted((a, b) => a - b);
    const stolenPercent = (100 * this.#stolenSeconds) / this.seconds;
    return { p99Ms: percentile(sorted, 99), stolenPercent };
  }
}
