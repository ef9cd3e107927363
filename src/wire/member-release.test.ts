import { expect, test } from "vitest";
import { releaseInMetrics, releaseInReport } from "./member-release.ts";

const server = 'etcd_server_version{server_version="3.7.3"} 1\n';
const runtime = (version: string) => `etcd_server_go_version{server_go_version="${version}"} 1\n`;

test.each([
  [server + runtime("go1.26.0"), "etcd 3.7.3"],
  [server + runtime("v22.1.0"), "Portal <0.6.0"],
  [`${server}portal_build_info{version="0.7.0-rc.1"} 1\n`, "Portal 0.7.0-rc.1"],
  ['portal_build_info{version="1\x1b[2J"} 1\n', undefined],
  ["<html>", undefined],
])("the metrics %j name %s", (metrics, release) => {
  expect(releaseInMetrics(metrics)).toBe(release);
});

test("a repair report without a release is that of an earlier Portal", () => {
  const scrub = { doneBytes: 0, totalBytes: 0 };
  const report = { isServing: true, damages: [], scrub, repaired: {} };
  expect(releaseInReport(report)).toBe("Portal <0.6.0");
  expect(releaseInReport({ ...report, release: "0.6.1" })).toBe("Portal 0.6.1");
});
