import { expect, test } from "vitest";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import { LeaseAudit } from "./lease-audit.ts";
import { RecordWriter } from "./record-writer.ts";

function expire(keys: string[], appliedInTerm: number): string {
  let term = 1;
  const writer = new RecordWriter("m", { clock: new ManualClock(), onRecord() {} });
  const audit = new LeaseAudit(writer, { appliedTerm: () => term });
  audit.onExpiring(1n);
  term = appliedInTerm;
  audit.onRevoked({ id: 1n, keys, keyCount: keys.length }, 5);
  return writer.take().toString();
}

test("a former leader does not record an expiry that its successor has proposed again", () => {
  expect(expire(["a"], 1)).toContain("LeaseExpire");
  expect(expire(["a"], 2)).toBe("");
});

test("the record of a large lease lists 10,000 keys and counts the others", () => {
  const record = JSON.parse(
    expire(
      Array.from({ length: 100_000 }, (_, at) => `${at}`),
      1,
    ),
  );
  expect([record.keys.length, record.omittedKeys]).toEqual([10_000, 90_000]);
});
