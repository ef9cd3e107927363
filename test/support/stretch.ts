// Other processes keep the real time, and a test that waits for a lease or an election to run out can not make them as
// long as its patience. They are made as long as the machine needs now, as an operator would.

const sampleMs = 50;
/** The usual times have room for a machine that is this many times slower. */
const slownessBorne = 4;
const maxStretch = 10;

/** What to multiply such times by: 1 on a machine that is calm, or busy with these tests alone. */
export function measureStretch(): number {
  const [startedMs, before] = [performance.now(), process.cpuUsage()];
  for (let usedMs = 0; usedMs < sampleMs; ) {
    const { user, system } = process.cpuUsage(before);
    usedMs = (user + system) / 1_000;
  }
  const slowness = (performance.now() - startedMs) / sampleMs;
  return Math.max(1, Math.min(maxStretch, Math.floor(slowness / slownessBorne)));
}

/** Flags for members whose leader is not to be voted out for want of a processor. */
export function electionFlags(stretch = measureStretch()): string[] {
  return [`--heartbeat-interval=${100 * stretch}`, `--election-timeout=${1_000 * stretch}`];
}
