import { afterEach, expect, test, vi } from "vitest";
import { parsePs, upgradeStartTime } from "./ps-table.ts";

afterEach(() => void vi.unstubAllEnvs());

const line = "  501     1   501 Ss   1-02:03:04.50   2048 Mon Jan  5 10:20:30 2026     my app  ";
const startTime = String(Date.UTC(2026, 0, 5, 10, 20, 30));

test("parses the output of ps, whatever the local time zone is", () => {
  vi.stubEnv("TZ", "Asia/Tokyo");
  const zombie = "  502   501   501 Z        0:00.00      0 Mon Jan  5 10:20:31 2026     sh";
  const relations = { pid: 501, parent: 1, group: 501, session: 501 };
  expect(parsePs(`${line}\n${zombie}`)).toEqual([
    { ...relations, name: "my app", startTime, cpuMs: 93_784_500, memoryBytes: 2_097_152 },
  ]);
});

test("recognizes a start time that an earlier release stored in local time", () => {
  const local = new Date(Number(startTime)).toString();
  const [day, month, date, year, time] = local.split(" ");
  expect(upgradeStartTime(`${day} ${month}  ${Number(date)} ${time} ${year}`)).toBe(startTime);
  expect(upgradeStartTime("98765")).toBe("98765");
});
