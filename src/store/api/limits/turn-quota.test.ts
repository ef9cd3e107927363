import { expect, test } from "vitest";
import { settle } from "../testing/fake-stream-call.ts";
import { TurnQuota } from "./turn-quota.ts";

test("enforces the quota in each turn and serves waiters in order", async () => {
  const quota = new TurnQuota(2);
  let done = "";
  for (const name of "ab") {
    let left = 5;
    const work = () => {
      for (; left > 0; left--) {
        if (!quota.take(1)) return quota.later(work);
        done += name;
      }
    };
    work();
  }
  for (let turn = 0; turn < 4; turn++) {
    done += " ";
    await settle(1);
  }
  expect(done).toBe("aa aa bb ab bb");
});
