// Preloaded with `--import` into the processes under test. It periodically forces a garbage
// collection and then reports the live heap size, so that growth indicates a leak and not
// uncollected garbage. Requires --expose-gc.
import { rename, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { isMainThread } from "node:worker_threads";

const folder = process.env.PORTAL_SOAK_FOLDER;
const everyMs = Number(process.env.PORTAL_SOAK_HEAP_MS ?? 15_000);

async function report() {
  globalThis.gc();
  const { heapUsed, external } = process.memoryUsage();
  const file = join(folder, `${process.pid}.json`);
  // Write and rename, so that a reader never sees a partial file.
  await writeFile(`${file}.new`, JSON.stringify({ live: heapUsed + external }));
  await rename(`${file}.new`, file);
}

if (isMainThread && folder && globalThis.gc) {
  setInterval(() => report().catch(() => undefined), everyMs).unref();
}
