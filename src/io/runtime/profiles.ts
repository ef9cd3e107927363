// Takes CPU profiles and heap snapshots of this process, and collects its garbage, through Node's
// built-in inspector. Chrome DevTools and VS Code can open the results.

import { Session } from "node:inspector/promises";

/** Profiles the next `ms` milliseconds, and returns the contents of a .cpuprofile file. */
export async function takeCpuProfile(ms: number): Promise<string> {
  return inSession(async (session) => {
    await session.post("Profiler.enable");
    await session.post("Profiler.start");
    await new Promise((resolve) => setTimeout(resolve, ms).unref());
    const { profile } = await session.post("Profiler.stop");
    return JSON.stringify(profile);
  });
}

/**
 * Returns the contents of a .heapsnapshot file. The process is blocked while the snapshot is taken.
 */
export async function takeHeapSnapshot(): Promise<string> {
  return inSession(async (session) => {
    const chunks: string[] = [];
    session.on("HeapProfiler.addHeapSnapshotChunk", ({ params }) => chunks.push(params.chunk));
    await session.post("HeapProfiler.takeHeapSnapshot");
    return chunks.join("");
  });
}

/** Collects as V8 does when memory is low, which also shrinks the heap. It blocks the process. */
export function collectAllGarbage(): Promise<void> {
  return inSession(async (session) => {
    await session.post("HeapProfiler.collectGarbage");
    // The reply arrives while V8 holds a lock that disconnecting needs too.
    await new Promise((resolve) => setImmediate(resolve));
  });
}

async function inSession<Result>(take: (session: Session) => Promise<Result>): Promise<Result> {
  const session = new Session();
  session.connect();
  try {
    return await take(session);
  } finally {
    session.disconnect();
  }
}
