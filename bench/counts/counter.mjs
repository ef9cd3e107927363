// Counts the work of the process that imports it, between the messages "start" and "stop" from its parent.
// It must load before the code that it counts, because V8 instruments only what it compiles afterwards.
import { Session } from "node:inspector";
import { getHeapStatistics, promiseHooks } from "node:v8";
import { isMainThread } from "node:worker_threads";
import { controlTime } from "./still-time.mjs";

/**
 * The checksum's lookups count the bytes of an entry. The client's scan of its deadlines counts the time
 * that has passed, because the library bypasses replaced timers.
 */
const ignored = new Set(["t", "byte", "#collect"]);

if (isMainThread) {
  const session = new Session();
  let promises = 0;
  let heapBytes = 0;
  const time = controlTime();
  session.connect();
  session.post("Profiler.enable");
  session.post("Profiler.startPreciseCoverage", { callCount: true });
  promiseHooks.onInit(() => promises++);

  /** Returns the calls of each of Portal's functions since the last time. Node's own differ by version. */
  const takeCalls = () => {
    const calls = {};
    session.post("Profiler.takePreciseCoverage", (_, { result }) => {
      for (const { url, functions } of result.filter(({ url }) => url.includes("/dist/")))
        for (const { functionName, ranges } of functions) {
          const [{ count, startOffset }] = ranges;
          if (count > 0 && !ignored.has(functionName))
            calls[`${functionName} ${url} ${startOffset}`] = count;
        }
    });
    return calls;
  };

  process.on("message", (message) => {
    if (message === "start") {
      takeCalls();
      globalThis.gc();
      time.stop();
      promises = 0;
      heapBytes = getHeapStatistics().used_heap_size;
      process.send({});
    } else if (message === "stop") {
      const bytes = getHeapStatistics().used_heap_size - heapBytes;
      time.resume();
      process.send({ promises, bytes, calls: takeCalls() });
    }
  });
  process.on("disconnect", () => process.exit());
}
