import { expect, test } from "vitest";
import { findDisadvantages } from "./verdict.mjs";

function report({ failed = [], tookMs = 10, seconds = 16, everyMs = 1_000 }) {
  const times = Array.from({ length: (seconds * 1_000) / everyMs }, (_, at) => at * everyMs);
  return {
    client: "Go",
    usage: { members: "all" },
    successes: times.map((atMs) => ({ kind: "write", atMs, tookMs })),
    failures: Object.fromEntries(failed.map((kind) => [kind, { count: 1, atMs: 0, text: "" }])),
  };
}

test.for([
  ["a failure that etcd lacks", { failed: ["lease-lost"] }, {}, "lease-lost"],
  ["another kind of failure", { failed: ["read-failed"] }, { failed: ["write-failed"] }, "read"],
  ["calls that stop", { seconds: 10 }, {}, "no write in the last"],
  ["less than half of the calls", { everyMs: 4_000 }, {}, "4 writes"],
  ["much slower calls", { tookMs: 2_300 }, { tookMs: 600 }, "0 writes within 2200 ms"],
])("Portal is worse with %s", ([, portal, etcd, text]) => {
  const lines = findDisadvantages({ portal: report(portal), etcd: report(etcd) });
  expect(lines).toEqual([expect.stringContaining(text)]);
});

test.for([
  ["the same failure", { failed: ["watch-ended"] }, { failed: ["watch-ended"] }],
  ["a wait instead of a failure", { seconds: 0 }, { seconds: 0, failed: ["write-failed"] }],
  ["slightly slower calls", { tookMs: 900 }, { tookMs: 600 }],
])("Portal is not worse with %s", ([, portal, etcd]) => {
  expect(findDisadvantages({ portal: report(portal), etcd: report(etcd) })).toEqual([]);
});
