// Tests an agent's request logs on a disk that fills up, hangs and loses power.
import { expect, onTestFinished, test, vi } from "vitest";
import { withResolvers } from "../../../base/async/with-resolvers.ts";
import { silentLogger as log } from "../../../base/log/logger.ts";
import { readTextFile, writeTextFile } from "../../../io/disk/text-file.ts";
import { MemoryDisk } from "../../../io/testing/memory-disk.ts";
import { SteppedClock } from "../../../io/testing/stepped-clock.ts";
import type { SiteLogRequest } from "../../shared/model/agent-requests.ts";
import { keys } from "../../shared/model/keys.ts";
import type { RequestRecord } from "../../shared/model/request-reports.ts";
import { MemoryStore } from "../../shared/store/testing/memory-store.ts";
import { readRequestLog } from "./read-request-log.ts";
import { RequestLogs } from "./request-logs.ts";
import { reportOf } from "./testing/reports.ts";

const long = "x".repeat(300);
/** These records take 0.6 MB. */
const flood = Array(500).fill({ host: long, method: long, path: long, visitor: long });
const failure = { path: "/pay", cause: "reset" };
const failureLine = "shop.test GET /pay 502 4ms 2B ::1 - failed: reset\n";

class World {
  readonly clock = new SteppedClock();
  readonly disk = new MemoryDisk(1);
  readonly cluster = new MemoryStore(this.clock);
  readonly store = this.cluster.client();
  readonly log = log;
  logs = new RequestLogs("/data", this);

  constructor() {
    this.create();
    onTestFinished(() => this.close());
  }

  create = () => this.cluster.commit([], [{ put: keys.worker("shop"), value: "{}" }]);
  delete = () => this.cluster.commit([], [{ delete: keys.worker("shop") }]);
  sites = () => this.disk.list("/data/requests");

  async close(): Promise<void> {
    const closed = vi.fn();
    void this.logs.close().then(closed);
    await this.clock.until(() => closed.mock.calls.length > 0, 5_000);
  }

  async restart(meanwhile?: () => unknown): Promise<void> {
    await this.close();
    await meanwhile?.();
    this.logs = new RequestLogs("/data", this);
    await this.clock.advance(50);
  }

  async report(records: readonly Partial<RequestRecord>[], more = {}): Promise<void> {
    this.logs.record({ ...reportOf("shop", records), ...more });
    await this.clock.advance(50);
  }

  async read(more: Partial<SiteLogRequest> = {}): Promise<string[]> {
    const { signal } = new AbortController();
    const query = { requests: "all", lines: 100, follow: false, signal, ...more } as const;
    const texts: string[] = [];
    for await (const { lines } of readRequestLog(this.logs.folderOf("shop"), query, this))
      texts.push(...lines.map(({ text }) => text));
    return texts;
  }
}

test("a flood stays within the limit, and does not displace a failure", async () => {
  const world = new World();
  await world.report([failure]);
  expect(await world.read()).toEqual([failureLine]);
  for (let count = 0; count < 40; count++) await world.report(flood);
  const all = await world.read({ all: true });
  expect(all.join("").length).toBeGreaterThan(12e6);
  expect(all.join("").length).toBeLessThan(18e6);
  expect(await world.read({ requests: "failed" })).toEqual([failureLine]);
  expect(await world.read({ search: "/PAY" })).toEqual([failureLine]);
  expect(await world.read({ lines: 2 })).toEqual(all.slice(-2));
});

test("a report costs one write to the disk and none to the store", async () => {
  const world = new World();
  await world.report([{}]);
  const { revision } = world.cluster;
  const operations: string[] = [];
  world.disk.fault = (operation) => void operations.push(operation);
  await world.report(flood);
  expect(operations).toEqual(["open", "write"]);
  expect(world.cluster.revision).toBe(revision);
});

test("marks the requests that a report only counts", async () => {
  const world = new World();
  await world.report([failure], { requests: 10, failures: 3 });
  expect((await world.read())[1]).toContain("omitted 9 requests");
  expect((await world.read({ requests: "failed" }))[1]).toContain("omitted 2 failed requests");
});

test("selects lines by their own time, which a search ignores", async () => {
  const world = new World();
  await world.report([{ at: -1e300 }, { at: 502 }, { ...failure, at: 1e300 }]);
  expect(await world.read({ search: "502" })).toEqual([failureLine]);
  expect(await world.read({ since: 503 })).toEqual([failureLine]);
  expect(await world.read({ lines: 0 })).toEqual([]);
});

test("counts the requests that a full disk has dropped, and reports them without further traffic", async () => {
  const world = new World();
  world.disk.capacityBytes = 0;
  await world.report([failure, {}]);
  await world.report([{}]);
  expect(await world.logs.readTraffic("shop", "day")).toMatchObject([{ requests: 3, failures: 1 }]);
  world.disk.capacityBytes = 1e9;
  await world.clock.advance(60_000);
  expect((await world.read()).at(-1)).toMatch(/omitted 3 requests.*full/);
  expect(await world.read({ requests: "failed" })).toEqual([expect.stringContaining("1 failed")]);
});

test("a hung disk gets one operation, grows no queue and does not block a shutdown", async () => {
  const world = new World();
  await world.report([{}]);
  const thaw = withResolvers();
  const open = world.disk.open.bind(world.disk);
  const hung = vi
    .spyOn(world.disk, "open")
    .mockImplementation((...call) => thaw.promise.then(() => open(...call)));
  for (let count = 0; count < 10; count++) await world.report(flood);
  await world.report([failure]);
  expect(await world.logs.readTraffic("shop", "day")).toMatchObject([{ requests: 5_002 }]);
  await world.close();
  expect(hung).toHaveBeenCalledTimes(1);
  thaw.resolve();
  await world.clock.advance(50);
  const lines = await world.read({ all: true });
  expect([lines.length, lines.at(-1)]).toEqual([1_502, expect.stringContaining("omitted 3501")]);
  expect(await world.read({ requests: "failed" })).toEqual([failureLine]);
});

test("keeps its lines and counts across a restart with a torn line and without the store", async () => {
  const world = new World();
  await world.report([failure]);
  await world.report([failure]);
  await world.restart(async () => {
    const path = "/data/requests/shop/all/log";
    await writeTextFile(world.disk, path, `${await readTextFile(world.disk, path)}1700 sh\0\0`);
    world.store.cut();
  });
  await world.report([failure]);
  expect(await world.read()).toEqual(Array(3).fill(failureLine));
  expect(await world.logs.readTraffic("shop", "day")).toMatchObject([{ failures: 3 }]);
  world.store.heal();
});

test("removes the files of a deleted worker, and ignores its late reports", async () => {
  const world = new World();
  await world.report([failure]);
  world.delete();
  await world.clock.advance(50);
  expect(await world.sites()).toEqual([]);
  await world.report([failure]);
  expect(await world.sites()).toEqual([]);
});

test.each(["deleted", "replaced"])(
  "removes the files of a worker that was %s while the agent was down",
  async (fate) => {
    const world = new World();
    await world.report([failure]);
    await world.restart();
    expect(await world.sites()).toEqual(["shop"]);
    await world.restart(() => {
      world.delete();
      if (fate === "replaced") world.create();
    });
    expect(await world.sites()).toEqual([]);
    expect(await world.logs.readTraffic("shop", "day")).toEqual([]);
  },
);
