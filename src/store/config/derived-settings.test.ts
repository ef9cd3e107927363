// Tests of the settings that are derived from several flags, and of how settings are logged.

import { expect, test } from "vitest";
import { parseFeatureGates } from "./flags/feature-gates.ts";
import type { FlagTexts } from "./flags/flag-table.ts";
import { loggableArguments } from "./flags/loggable-settings.ts";
import { buildServerConfig } from "./server-config.ts";

const build = (texts: Record<string, string>) =>
  buildServerConfig("etcd", new Map(Object.entries(texts)) as FlagTexts);

test("parses the retention as a duration, hours or revisions, as etcd does", () => {
  const auto = (mode: string, retention: string) =>
    build({ "auto-compaction-mode": mode, "auto-compaction-retention": retention }).config
      .maintenance.autoCompaction;
  expect(auto("periodic", "2")).toEqual({ mode: "periodic", retention: 7_200_000 });
  expect(auto("periodic", "90s")).toEqual({ mode: "periodic", retention: 90_000 });
  expect(auto("periodic", "0")).toBeUndefined();
  expect(auto("revision", "1000")).toEqual({ mode: "revision", retention: 1000 });
  expect(auto("revision", "0")).toBeUndefined();
  expect(() => auto("revision", "5m")).toThrow("error parsing auto-compaction-retention");
  expect(() => auto("periodic", "soon")).toThrow("error parsing auto-compaction-retention");
});

test("enables the compaction hash check unless its gate or its stage is disabled", () => {
  const times = (gates: string) => {
    const { maintenance, featureGates } = build({ "feature-gates": gates }).config;
    return [maintenance.compactHashCheckMs, featureGates.enabled.has("InitialCorruptCheck")];
  };
  expect(times("")).toEqual([60_000, false]);
  expect(times("CompactHashCheck=false")).toEqual([0, false]);
  expect(times("AllAlpha=false,InitialCorruptCheck=true")).toEqual([0, true]);
  expect(times("AllAlpha=true")).toEqual([60_000, true]);
  expect(parseFeatureGates("AllBeta=false").enabled.has("FastLeaseKeepAlive")).toBe(false);
  expect(parseFeatureGates("CompactHashCheck=true,PriorityRequest=true").ignored).toEqual([
    "PriorityRequest",
  ]);
  expect(() => build({ "feature-gates": "Nonsense=true" })).toThrow("unrecognized feature gate");
});

test("log rotation requires exactly one file and valid JSON", () => {
  const rotation = (outputs: string, json: string) =>
    build({
      "enable-log-rotation": "true",
      "log-outputs": outputs,
      "log-rotation-config-json": json,
    }).config.log.rotation;
  expect(rotation("stderr,/tmp/x.log", '{"maxsize": 1, "MaxAge": 2, "compress": true}')).toEqual({
    maxBytes: 1024 * 1024,
    maxAgeDays: 2,
    maxBackups: 0,
    isLocalTime: false,
    isCompressed: true,
  });
  expect(() => rotation("stderr", "{}")).toThrow("requires a single file path");
  expect(() => rotation("/tmp/a,/tmp/b", "{}")).toThrow("requires a single file path");
  expect(() => rotation("/tmp/a", "{")).toThrow("improperly formatted log rotation config");
  expect(() => rotation("/tmp/a", '{"maxsize": "1"}')).toThrow("invalid log rotation config");
  expect(() => build({ "log-outputs": "default,stdout" })).toThrow("multi logoutput");
});

test("uses etcd's deprecation warnings and never logs secrets", () => {
  const { warnings, loggableSettings } = build({
    "max-snapshots": "10",
    "v2-deprecation": "gone",
    "discovery-password": "secret",
    "discovery-user": "me:secret",
    "snapshot-catchup-entries": "1000",
  });
  expect(warnings).toContain(
    "--max-snapshots is deprecated in 3.6 and will be decommissioned in 3.8.",
  );
  expect(loggableSettings).toMatchObject({
    "v2-deprecation": "write-only",
    "snapshot-catchup-entries": 1000,
  });
  expect(JSON.stringify([warnings, loggableSettings])).not.toContain("secret");
  const logged = loggableArguments([
    "--name",
    "a",
    "--discovery-password",
    "secret",
    "--discovery-user=me:secret",
    "-discovery-password=secret",
  ]);
  expect(logged.join(" ")).toBe(
    "--name a --discovery-password ******** --discovery-user=me:******** -discovery-password=********",
  );
});
