// Measures the CPU time of three members that are idle or nearly idle, as most clusters are.
import { setTimeout as sleep } from "node:timers/promises";
import { drive, elapsedMs } from "../support/measure.mjs";
import { liveThreadSeconds } from "../support/process-stats.mjs";

export const title = "A quiet cluster";
export const isConcurrent = true;

const value = Buffer.alloc(500, "v");

export async function run({ start, scaled, record }) {
  const store = await start({ size: 3 });
  const client = store.client((await store.roles()).leader);
  const put = (index) => client.put(`/quiet/${index % 400}`, value);
  const cpuMs = () => 1000 * store.pids.reduce((sum, pid) => sum + liveThreadSeconds(pid), 0);
  const phase = async (row, work) => {
    const before = cpuMs();
    const seconds = (await elapsedMs(work)) / 1000;
    record(`${row}, CPU ms per second`, (cpuMs() - before) / seconds);
  };
  await drive({ inFlight: 32, count: 1_000 }, put);
  // The pause also lets the other server's cluster finish starting.
  await sleep(3_000);
  await phase("Idle", () => sleep(scaled(5_000)));
  await phase("20 puts per second", () => drive({ perSecond: 20, durationMs: scaled(8_000) }, put));
  // V8 compiles code and shrinks the heap for a while after any load.
  await sleep(scaled(40_000));
  await phase("Idle after a minute", () => sleep(scaled(15_000)));
}
