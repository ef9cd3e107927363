import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { expect, it } from "vitest";

it("releases expired values even if the cache never fills up", async () => {
  const program = `
    import { GroupCache } from "portal-kv/groupcache";
    const cache = await GroupCache.start();
    const group = cache.group("g", { eviction: "s3-fifo", ttlMs: 0, load: (key) => key });
    const values = [];
    for (let i = 0; i < 2000; i++) values.push(new WeakRef(await group.get("k" + (i % 10))));
    await new Promise(setImmediate);
    gc();
    process.stdout.write(String(values.filter((value) => value.deref()).length));
    await cache.close();`;
  const args = ["--expose-gc", "--input-type=module", "-e", program];
  const { stdout } = await promisify(execFile)(process.execPath, args);
  expect(Number.parseInt(stdout, 10)).toBeLessThan(100);
});
