// Compares the fast validation of records with their schema.
import { expect, test } from "vitest";
import { requestRecordSchema, requestReportSchema } from "../../shared/model/request-reports.ts";
import { receivedReportSchema } from "./received-report.ts";
import { reportOf } from "./testing/reports.ts";

test("accepts the same records as the schema", () => {
  const valid = reportOf("shop", [{}]);
  const values = [undefined, null, -1, 0, 1.5, 1e300, Infinity, "1", "x".repeat(301), [], {}];
  const changed = Object.keys(requestRecordSchema.shape).flatMap((field) =>
    values.map((value) => [{ ...valid.records[0], [field]: value }]),
  );
  for (const records of [...changed, ...values, [null], Array(1_001).fill(valid.records[0])]) {
    const report = { ...valid, records };
    const { success } = requestReportSchema.safeParse(report);
    expect(receivedReportSchema.safeParse(report).success, JSON.stringify(records)).toBe(success);
  }
});
