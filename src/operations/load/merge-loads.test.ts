import { expect, test } from "vitest";
import { mergeLoads } from "./merge-loads.ts";
import { sampleLoad } from "./testing/sample-load.ts";

const options = { order: "load", maxRows: 2 } as const;

test("divides each member's counts by its own window, except for watches", () => {
  const counts = { app: { "a/": { calls: 100, watches: 3 } } };
  const report = mergeLoads([sampleLoad(counts, 10_000), sampleLoad(counts, 2_000)], options);
  expect(report.callers).toMatchObject([{ name: "app", calls: 60, watches: 6 }]);
  expect(mergeLoads([sampleLoad(counts, 0)], options).total.calls).toBe(100);
});

test("ranks a few huge lists beside many small calls", () => {
  const load = sampleLoad({
    ordinary: { "a/": { calls: 500, sentBytes: 1e6, leaseRenewals: 1 } },
    chatty: { "b/": { calls: 9_000, sentBytes: 1e5 } },
    lister: { "c/": { calls: 1, sentBytes: 1e8 } },
  });
  expect(mergeLoads([load], options)).toMatchObject({
    callers: [{ name: "lister" }, { name: "chatty" }],
    callerCount: 3,
    total: { calls: 9_501 },
  });
  expect(mergeLoads([load], { ...options, order: "leases" }).callers[0]?.name).toBe("ordinary");
});

test("sums an even spread at two levels, and names a busy third level", () => {
  const spread = Array.from({ length: 50 }, (_, n) => [
    `/registry/configmaps/ns${n}/`,
    { calls: 4 },
  ]);
  const widgets = "/registry/example.com/widgets/";
  const load = sampleLoad({
    a: { ...Object.fromEntries(spread), "/registry/leases/system/": { calls: 20 } },
    b: { [widgets]: { calls: 90 }, "/registry/example.com/": { calls: 10 } },
  });
  expect(mergeLoads([load], options)).toMatchObject({
    callers: [{ busiestPrefix: "/registry/configmaps/" }, { busiestPrefix: widgets }],
    prefixes: [
      { prefix: "/registry/configmaps/", calls: 200, children: [] },
      { prefix: "/registry/example.com/", calls: 100, children: [{ prefix: widgets, calls: 90 }] },
    ],
  });
});

test("escapes names, and keeps prefixes with invalid UTF-8 apart", () => {
  const load = sampleLoad({ "\x1b[31m\n": { "\xff/": { calls: 2 }, "\xfe/": { calls: 1 } } });
  expect(mergeLoads([load], options)).toMatchObject({
    callers: [{ name: "\\x1b[31m\\x0a" }],
    prefixes: [{ prefix: "\\xff/" }, { prefix: "\\xfe/" }],
  });
});

test("gives a hot key without a level its own row, and lists others below their prefix", () => {
  const keyOf = (key: string, calls: number) => ({
    ...sampleLoad({ a: { [key]: { calls } } }).callers[0]!.prefixes[0]!,
    isKey: true,
  });
  const load = sampleLoad({
    a: {
      "": { calls: 91, keys: [keyOf("/feature_flags", 90)] },
      "app/": { calls: 50, keys: [keyOf("app/db", 40), keyOf("app/cold", 4)] },
    },
  });
  expect(mergeLoads([load, load], { ...options, maxRows: 9 })).toMatchObject({
    total: { calls: 282 },
    callers: [{ busiestPrefix: "/feature_flags" }],
    prefixes: [
      { prefix: "/feature_flags", isKey: true, calls: 180 },
      { prefix: "app/", calls: 100, keys: [{ prefix: "app/db", isKey: true, calls: 80 }] },
      { prefix: "", calls: 2 },
    ],
  });
});
