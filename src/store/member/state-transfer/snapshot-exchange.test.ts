import { expect, test } from "vitest";
import { MemoryDisk, systemError } from "../../../io/testing/memory-disk.ts";
import { systemClock as clock } from "../../../io/time/clock.ts";
import { Store } from "../../mvcc/store.ts";
import { LsmDatabaseFiles } from "../../storage/lsm/lsm-database-files.ts";
import { MemoryBackend } from "../../storage/memory-backend.ts";
import { WalRefusedError } from "../../wal/errors.ts";
import { MemoryLog } from "../log/log.ts";
import { MemberMetrics } from "../metrics/member-metrics.ts";
import { MemberSnapshots } from "../snapshot/member-snapshots.ts";
import { writeDatabaseFile } from "../snapshot/write-database-file.ts";
import { SnapshotExchange } from "./snapshot-exchange.ts";

const confState = {
  voters: [1n],
  learners: [],
  votersOutgoing: [],
  learnersNext: [],
  autoLeave: false,
};

test("a received file that is never installed is removed once the member has passed it", async () => {
  const disk = new MemoryDisk(1);
  await disk.makeFolder("/snap");
  await (await disk.open("/snap/150", "create-exclusive")).close();
  const exchange = new SnapshotExchange({ disk, files: { prepare: async () => {} } } as never);
  let appliedIndex = 149;
  exchange.start({ appliedIndex: () => appliedIndex, onBuilt() {}, onFailed() {} });
  await exchange.received({ snapshot: { metadata: { index: 150 } } } as never, "/snap/150");
  exchange.removeObsolete();
  expect(await disk.list("/snap")).toEqual(["150"]);
  appliedIndex = 150;
  exchange.removeObsolete();
  expect(await disk.list("/snap")).toEqual([]);
});

test.each(["ENOSPC", "EMFILE"])(
  "an installation can be retried after %s at any step",
  async (code) => {
    const leader = Store.open({}, { backend: new MemoryBackend() });
    const txn = leader.begin();
    txn.put(Buffer.from("key"), Buffer.from("value"), 0n, false);
    txn.end();
    await leader.flush(150);
    const snapshot = leader.snapshot();
    const metadata = { index: 150, term: 7, confState };
    let refusals = 0;
    for (let failAt = 0, steps = 1; steps >= failAt; failAt++) {
      const disk = new MemoryDisk(failAt);
      await disk.makeFolder("/m");
      await writeDatabaseFile({ snapshot, disk, path: "/m/received", clock });
      const databases = new LsmDatabaseFiles({}, { disk });
      const store = Store.open({}, { backend: await databases.open("/m/db") });
      await store.flush(40);
      const folders = { memberFolder: "/m", tempFolder: "/m/snap" };
      const files = new MemberSnapshots({
        clock,
        disk,
        databases,
        ...folders,
        store,
        appliedIndex: () => store.consistentIndex,
      });
      const exchange = new SnapshotExchange({
        disk,
        files,
        log: new MemoryLog(),
        metrics: new MemberMetrics(),
      } as never);
      await exchange.received({ snapshot: { metadata } } as never, "/m/received");
      steps = 0;
      disk.fault = (_, path) => (steps++ === failAt ? systemError(code, path) : undefined);
      const install = () =>
        exchange.install({ metadata } as never, { term: 7, vote: 0n, commit: 150 });
      await install().catch((error) => {
        expect(error).toBeInstanceOf(WalRefusedError);
        refusals++;
        return install();
      });
      disk.fault = () => undefined;
      await store.flush(151);
      await files.close();
      await store.close();
      disk.crash();
      const found = Store.open(
        {},
        { backend: await new LsmDatabaseFiles({}, { disk }).open("/m/db") },
      );
      expect(found.consistentIndex).toBe(151);
      expect(found.hash()).toEqual(leader.hash());
      await found.close();
    }
    expect(refusals).toBeGreaterThan(5);
  },
);
