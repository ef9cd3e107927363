// Loads the third-party packages, and has the helpers that the adapters' tests share.
//
// The packages have a lockfile of their own, so that they do not slow down `npm ci`. Keyv 6 would also
// make it warn on Node 20. The global setup installs them.
import { once } from "node:events";
import { createRequire } from "node:module";
import { fileURLToPath } from "node:url";
import { onTestFinished, vi } from "vitest";
import { installedFromLock } from "../../platforms/downloads.mjs";

export const modules = installedFromLock(fileURLToPath(new URL(".", import.meta.url)));
export const require = createRequire(modules);

/** Moves only `Date` ahead until the test ends. The server's leases are not affected. */
export function skipTime(ms) {
  const nowMs = Date.now();
  if (!vi.isFakeTimers()) vi.useFakeTimers({ toFake: ["Date"] });
  vi.setSystemTime(nowMs + ms);
  onTestFinished(() => void vi.useRealTimers());
}

/** Serves an Express app until the test ends. Resolves to a function that creates a browser. */
export async function serve(app) {
  const server = app.listen(0, "127.0.0.1");
  await once(server, "listening");
  onTestFinished(() => void server.close().closeAllConnections());
  return (cookie = "") =>
    async (path) => {
      const url = `http://127.0.0.1:${server.address().port}${path}`;
      const response = await fetch(url, { headers: { cookie } });
      cookie = response.headers.get("set-cookie")?.split(";")[0] ?? cookie;
      return { status: response.status, headers: response.headers, text: await response.text() };
    };
}

/** Resolves to the keys that the server holds, including those whose value has expired. */
export async function storedKeys(client) {
  return (await client.getAll({ all: true }, { keysOnly: true })).kvs.map((kv) => kv.keyText);
}
