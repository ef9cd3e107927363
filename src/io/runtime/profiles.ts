// Profiles of this process, through the inspector that Node.js has within: what Chrome's and VS Code's tools open.

import { Session } from "node:inspector/promises";

/** What the processor did in the next so many milliseconds: the text of a .cpuprofile. */
export async function takeCpuProfile(ms: number): Promise<string> {
  return inSession(async (session) => {
    await session.post("Profiler.enable");
    await session.post("Profiler.start");
    await new Promise((resolve) => setTimeout(resolve, ms).unref());
    const { profile } = await session.post("Profiler.stop");
    return JSON.stringify(profile);
  });
}

/** The text of a .heapsnapshot. The process stands still meanwhile. */
export async function takeHeapSnapshot(): Promise<string> {
  return inSession(async (session) => {
    const chunks: string[] = [];
    session.on("HeapProfiler.addHeapSnapshotChunk", ({ params }) => chunks.push(params.chunk));
    await session.post("HeapProfiler.takeHeapSnapshot");
    return chunks.join("");
  });
}

async function inSession(take: (session: Session) => Promise<string>): Promise<string> {
  const session = new Session();
  session.connect();
  try {
    return await take(session);
  } finally {
    session.disconnect();
  }
}
