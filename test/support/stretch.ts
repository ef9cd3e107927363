// Scales lease and election timeouts to the machine's current load. Child processes use real time,
// so short timeouts can fire spuriously on a busy machine. Very long ones would slow down the tests
// that wait for them to expire.

const sampleMs = 50;
/** The default timeouts tolerate a machine that is this many times slower. */
const toleratedSlowdown = 4;
const maxStretch = 10;

/**
 * Returns the factor by which to multiply timeouts. It is 1 on a machine that is idle or runs only
 * these tests.
 */
export function measureStretch(): number {
  const [startedMs, before] = [performance.now(), process.cpuUsage()];
  for (let usedMs = 0; usedMs < sampleMs; ) {
    const { user, system } = process.cpuUsage(before);
    usedMs = (user + system) / 1_000;
  }
  const slowdown = (performance.now() - startedMs) / sampleMs;
  return Math.max(1, Math.min(maxStretch, Math.floor(slowdown / toleratedSlowdown)));
}

/** Returns Raft timing flags that keep a leader in office when it has to wait for a CPU. */
export function electionFlags(stretch = measureStretch()): string[] {
  return [`--heartbeat-interval=${100 * stretch}`, `--election-timeout=${1_000 * stretch}`];
}

/**
 * Raft timing flags for tests in which no election timeout has to expire. They keep the leader in
 * office even under load that begins later, and its exit still starts an election at once.
 */
export const steadyLeaderFlags = ["--heartbeat-interval=250", "--election-timeout=5000"] as const;
