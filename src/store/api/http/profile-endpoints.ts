// The /debug/pprof endpoints of `--enable-pprof`. They serve a CPU profile and a heap snapshot in
// the formats of Chrome DevTools and VS Code, and some short text reports. Only one profile runs at
// a time. A heap snapshot pauses the member, so it is taken only on request.

import { getHeapStatistics } from "node:v8";
import { takeCpuProfile, takeHeapSnapshot } from "../../../io/runtime/profiles.ts";
import { type Endpoint, type EndpointReply, getOnly, reply, textReply } from "./endpoint.ts";

const maxSeconds = 60;
const defaultSeconds = 30;
/** Largest heap for which a snapshot is allowed, because the snapshot's text is held in memory. */
const maxSnapshotHeapBytes = 256 * 1024 * 1024;

export function profileEndpoints(): ReadonlyMap<string, Endpoint> {
  const taken = { busy: false };
  const exclusive = (endpoint: Endpoint): Endpoint =>
    getOnly(async (request) => {
      if (taken.busy) return textReply(429, "another profile is in progress");
      taken.busy = true;
      try {
        return await endpoint(request);
      } finally {
        taken.busy = false;
      }
    });
  return new Map<string, Endpoint>([
    ["/debug/pprof", getOnly(() => index)],
    ["/debug/pprof/", getOnly(() => index)],
    ["/debug/pprof/profile", exclusive(({ query }) => cpuProfile(query.get("seconds")))],
    ["/debug/pprof/heap", exclusive(heapSnapshot)],
    ["/debug/pprof/cmdline", getOnly(() => reply(200, process.execArgv.join("\0")))],
    ["/debug/pprof/goroutine", getOnly(() => reply(200, activeText()))],
  ]);
}

const index = reply(
  200,
  [
    "/debug/pprof/profile?seconds=30   CPU profile for Chrome DevTools or VS Code (.cpuprofile)",
    "/debug/pprof/heap                 heap snapshot (.heapsnapshot); pauses the member while it is taken",
    "/debug/pprof/goroutine            active resources that keep the event loop alive",
    "/debug/pprof/cmdline              Node.js command-line options",
    "",
  ].join("\n"),
);

function download(name: string, body: string): EndpointReply {
  const headers = {
    "content-type": "application/json",
    "content-disposition": `attachment; filename="${name}"`,
  };
  return { status: 200, headers, body };
}

async function cpuProfile(seconds: string | null): Promise<EndpointReply> {
  const wanted = seconds === null ? defaultSeconds : Number(seconds);
  if (!(wanted > 0 && wanted <= maxSeconds)) {
    return textReply(400, `seconds must be above 0 and at most ${maxSeconds}`);
  }
  return download("portal.cpuprofile", await takeCpuProfile(wanted * 1000));
}

async function heapSnapshot(): Promise<EndpointReply> {
  if (getHeapStatistics().used_heap_size > maxSnapshotHeapBytes) {
    return textReply(503, "the heap is too large for a snapshot over HTTP");
  }
  return download("portal.heapsnapshot", await takeHeapSnapshot());
}

function activeText(): string {
  const counts = new Map<string, number>();
  for (const name of process.getActiveResourcesInfo()) {
    counts.set(name, (counts.get(name) ?? 0) + 1);
  }
  return [...counts].map(([name, count]) => `${count} ${name}\n`).join("");
}
