// Decides which jobs run concurrently. Most suites spend their time waiting for elections, leases
// and timeouts, so several fit on one core. An overloaded machine would cause spurious timeouts.

/**
 * Calls `run` for each job that fits, in order, and resolves when all have finished. The `cores` of
 * the running jobs sum to at most `cores`, unless a job runs alone. Jobs with the same `holds`
 * value never overlap. No job starts after `signal` is aborted.
 */
export async function runConcurrently(jobs, { cores, signal }, run) {
  const waiting = new Set(jobs);
  const running = new Map();
  const fits = (job) => {
    const others = [...running.keys()];
    if (others.length === 0) return true;
    if (job.holds !== undefined && others.some(({ holds }) => holds === job.holds)) return false;
    return others.reduce((sum, other) => sum + other.cores, job.cores) <= cores;
  };
  for (;;) {
    for (const job of waiting) {
      if (signal.aborted || !fits(job)) continue;
      waiting.delete(job);
      running.set(
        job,
        run(job).finally(() => running.delete(job)),
      );
    }
    if (running.size === 0) return;
    await Promise.race(running.values());
  }
}
