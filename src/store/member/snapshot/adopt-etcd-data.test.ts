import { expect, test, vi } from "vitest";
import { noAbsences } from "../../raft/doubt/absences.ts";
import { type Log, MemoryLog } from "../log/log.ts";
import { TakeoverLog } from "./adopt-etcd-data.ts";

test("the log of a takeover stores absences, or a returning voter would never count", async () => {
  const storeAbsences = vi.fn(async () => false);
  const log: Log = new TakeoverLog(Object.assign(new MemoryLog(), { storeAbsences }), {} as never);
  expect(await log.storeAbsences(noAbsences)).toBe(false);
  expect(storeAbsences).toHaveBeenCalledWith(noAbsences);
});
