import { existsSync, mkdtempSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, relative } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test, vi } from "vitest";
import { withResolvers } from "../../base/async/with-resolvers.ts";
import type { LiveMap } from "../../client/index.ts";
import { lockDirectory } from "../../io/lock/directory-lock.ts";
import { Portal, type PortalOptions } from "../../portal.ts";

function setUp() {
  const folder = mkdtempSync(join(tmpdir(), "portal-shared-"));
  const dataDir = join(folder, "data");
  const warn = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  const started: Portal[] = [];
  onTestFinished(async () => {
    warn.mockRestore();
    await Promise.all(started.map((portal) => portal.close()));
    rmSync(folder, { recursive: true });
  });
  const start = async (options: PortalOptions = {}, { start } = Portal) => {
    const portal = await start({ dataDir, ...options });
    started.push(portal);
    return portal;
  };
  const warnings = () => warn.mock.calls.map(([text]) => String(text));
  return { folder, dataDir, start, warnings };
}

test("racing starts share one member, however they spell a new directory", async () => {
  const { folder, dataDir, start, warnings } = setUp();
  symlinkSync(folder, join(folder, "link"), "junction");
  const spellings = [dataDir, `${dataDir}/`, relative(".", dataDir), join(folder, "link/data")];
  const portals = await Promise.all(spellings.map((dataDir) => start({ dataDir })));
  expect(new Set(portals.map(({ endpoints }) => endpoints[0])).size).toBe(1);
  expect(warnings()).toEqual([]);
});

test("a second copy of the package shares the member, and throws its own errors", async () => {
  const { start } = setUp();
  await (await start()).client.put("a", "1");
  vi.resetModules();
  const copy = await import("../../index.ts");
  expect(copy.Portal).not.toBe(Portal);
  const { client } = await start({}, copy.Portal);
  expect((await client.get("a"))?.text).toBe("1");
  await expect(client.put("a", "2", { lease: 1n })).rejects.toSatisfy((error) =>
    copy.hasReason(error, "leaseNotFound"),
  );
});

test("the member runs until its last holder closes", async () => {
  const { dataDir, start } = setUp();
  const [first, second] = [await start(), await start()];
  await Promise.all([first.close(), first.close()]);
  await expect(first.client.get("a")).rejects.toThrow("closed");
  await second.client.put("a", "1");
  await second.close();
  await (await lockDirectory(dataDir, join(dataDir, "member"))).release();
});

test("a start waits for a member that is closing, and opens it again", async () => {
  const { start } = setUp();
  const first = await start();
  await first.client.put("a", "1");
  await first.client.close();
  void first.close();
  expect((await (await start()).client.get("a"))?.text).toBe("1");
});

test("a start does not inherit the failure of a racing start", async () => {
  const { start } = setUp();
  const listen = (await start({ memory: true })).endpoints[0]?.replace("http://", "") as string;
  const results = await Promise.allSettled([start({ listen }), start()]);
  expect(results[1].status).toBe("fulfilled");
});

test.skipIf(process.platform === "win32")("a start replaces a member that failed", async () => {
  const { dataDir, start } = setUp();
  const first = await start();
  await first.client.put("a", "1");
  // A member recognizes a move by its table files.
  await expect.poll(() => existsSync(join(dataDir, "member/db"))).toBe(true);
  renameSync(dataDir, `${dataDir}-moved`);
  await expect(first.failure).rejects.toThrow("was moved");
  renameSync(`${dataDir}-moved`, dataDir);
  const second = await start();
  await first.close();
  expect((await second.client.get("a"))?.text).toBe("1");
});

test("warns of options that it cannot apply, and refuses another member's name", async () => {
  const { start, warnings } = setUp();
  const first = await start();
  const second = await start({ name: "default", flags: { "max-txn-ops": "5" } });
  expect(second.endpoints).toEqual(first.endpoints);
  expect(warnings()).toEqual([expect.stringContaining("earlier settings for max-txn-ops. ")]);
  await expect(start({ name: "other" })).rejects.toThrow("another process is using it");
});

test("members in memory are never shared", async () => {
  const { start } = setUp();
  await (await start({ memory: true })).client.put("a", "1");
  expect(await (await start({ memory: true })).client.get("a")).toBeUndefined();
});

test("reloads keep a bounded number of watches, and every client stays usable", async () => {
  const { start, warnings } = setUp();
  const modules: (Pick<Portal, "client" | "endpoints"> & { config: LiveMap<string> })[] = [];
  for (let edit = 0; edit < 40; edit++) {
    const portal = await start();
    modules.push({ ...portal, config: await portal.client.live("config/") });
  }
  const metrics = async () => (await fetch(`${modules[0]?.endpoints[0]}/metrics`)).text();
  await expect.poll(metrics).toMatch(/^etcd_debugging_mvcc_watcher_total 33$/m);
  expect(warnings()).toEqual([expect.stringContaining("without close()")]);
  const { revision = 0 } = (await modules[1]?.client.put("config/a", "1")) ?? {};
  for (const at of [0, 39]) expect(await modules[at]?.config.reaches(revision)).toBe(true);
});

test("close finishes the writes that were called before it", async () => {
  const { start } = setUp();
  const first = await start();
  const writes = [
    first.client.put("a", "1", { ttlMs: 50_000 }),
    first.client.put("a", "2"),
    first.client.update("a", (kv) => `${kv?.text}!`),
  ];
  await Promise.all([...writes, first.close()]);
  expect((await (await start()).client.get("a"))?.text).toBe("2!");
});

test("close also finishes a running function's update, and the writes that wait for it", async () => {
  const { start } = setUp();
  const first = await start();
  const started = withResolvers();
  const slow = first.client.update("a", () => {
    started.resolve();
    return sleep(20, "1");
  });
  await started.promise;
  const copy = first.client.updateAll(["a", "b"], ([a]) => [undefined, a?.text]);
  await Promise.all([slow, copy, first.close()]);
  expect((await (await start()).client.get("b"))?.text).toBe("1");
});
