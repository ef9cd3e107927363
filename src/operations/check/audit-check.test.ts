import { expect, test } from "vitest";
import type { AuditState, RepairReport } from "../../wire/repair-report.ts";
import { checkAudit } from "./audit-check.ts";

const working = { isStalled: false };

test.each<[(AuditState | undefined)[], string | undefined]>([
  [[undefined, undefined], undefined],
  [[working, { ...working, lostAgoMs: 4_000_000 }], "ok: no output is stalled or losing records"],
  [[working, { ...working, lostAgoMs: 0 }], "warning: m1 has lost records in the last hour"],
  [[working, undefined], "warning: m1 records no calls; start it with --audit-log"],
])("the states %j give %s", (states, expected) => {
  const members = states.map((audit, at) => ({
    name: `m${at}`,
    repair: { audit, isServing: true } as RepairReport,
  }));
  expect(checkAudit(members).map(({ verdict, text }) => `${verdict}: ${text}`)[0]).toBe(expected);
});
