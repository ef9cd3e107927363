// Measures the slowest writes of a quiet cluster, with the workload of paced.mjs. Each load runs for
// five minutes on each server, after a warm-up. The section takes about 70 minutes.
//
// The two servers take turns of five seconds, so that both meet the same changes in the machine's speed.
// The one that waits still gets a trickle of writes. Otherwise it could put off its flushes and its
// garbage collections until it is idle, where they would slow the other server's writes instead.
import { inTurn } from "../support/measure.mjs";
import { formatPauses, pauseReader } from "../support/pauses.mjs";
import { cpuSeconds, memoryMegabytes } from "../support/process-stats.mjs";
import { median, p99, quantile } from "../support/report.mjs";
import { openWorkload, writeAtRandom } from "./paced.mjs";

export const title = "The slowest writes of a quiet cluster";
export const isConcurrent = true;
export const maxRounds = 1;

const sizes = { "One member": 1, "Three members": 3 };
const rates = [20, 100, 300];
const turns = 60;
const turnMs = 5_000;
const warmUpMs = 30_000;
const trickleMs = 400;

export async function run(context) {
  for (const [name, size] of Object.entries(sizes)) {
    for (const perSecond of rates)
      await measureLoad(context, `${name}, ${perSecond} per second`, size, perSecond);
  }
}

async function measureLoad({ server, start, scaled, record, defer }, row, size, perSecond) {
  const store = await inTurn(() => start({ size }));
  const { write, checkEvents, member } = await inTurn(() => openWorkload(store));
  const readPauses = pauseReader(member);
  const totalCpuSeconds = () => store.pids.reduce((sum, pid) => sum + cpuSeconds(pid), 0);
  let [isWaiting, trickled] = [true, Promise.resolve()];
  const trickle = setInterval(() => {
    if (!isWaiting) return;
    trickled = trickled.then(write);
    trickled.catch(() => {}); // The next turn reports the failure.
  }, trickleMs);
  defer(() => clearInterval(trickle));
  const takeTurn = async (durationMs) => {
    isWaiting = false;
    await trickled;
    const before = totalCpuSeconds();
    const timesMs = await writeAtRandom(write, perSecond, scaled(durationMs));
    const seconds = totalCpuSeconds() - before;
    isWaiting = true;
    return { timesMs, seconds };
  };
  await inTurn(() => takeTurn(warmUpMs));
  await readPauses();
  const taken = [];
  while (taken.length < turns) taken.push(await inTurn(() => takeTurn(turnMs)));
  clearInterval(trickle);
  await trickled;
  const pauses = await readPauses();
  if (pauses.length > 0) console.log(`tail, ${server.name}, ${row}: ${formatPauses(pauses)}`);
  const timesMs = taken.flatMap((turn) => turn.timesMs);
  record(row, {
    p50Ms: median(timesMs),
    p99Ms: p99(timesMs),
    p999Ms: quantile(timesMs, 0.999),
    cpuMicros: (1e6 * taken.reduce((sum, turn) => sum + turn.seconds, 0)) / timesMs.length,
    residentMiB: Math.max(...store.pids.map((pid) => memoryMegabytes(pid).total)),
  });
  await inTurn(() => checkEvents().then(() => store.stop()));
}
