// Evaluates the chart's backup and certificate alerts with `promtool test rules`.
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "vitest";
import { downloadPackages } from "../../../tools/debian-packages.mjs";
import { root } from "../../../tools/support.mjs";
import { buildOnce } from "../../support/build-once.mjs";
import { useFolder } from "../../support/hooks.mjs";
import { offlineHelm } from "./helm.mjs";

const minutes = 360;
const age = "portal_backup_age_seconds";
const failures = "portal_backup_failures_total";
const gaps = "portal_backup_history_gaps_total";
const tested = "portal_backup_restore_test_last_success_timestamp_seconds";
const testFailures = "portal_backup_restore_test_failures_total";
/** promtool's clock starts at 0, so this stands for the metric's 0. */
const never = -1e9;

/** The samples at a minute, with a backup every five minutes and a restore test every hour. */
const healthy = (at) => ({
  up: 1,
  [age]: (at % 5) * 60,
  [failures]: 0,
  [gaps]: 0,
  [tested]: (at - (at % 60)) * 60,
  [testFailures]: 0,
});
const absent = Object.fromEntries(Object.keys(healthy(0)).map((name) => [name, "stale"]));
const down = { ...absent, up: 0 };

/** Each row has a name, the samples that differ from healthy ones, and the alerts that fire. */
const situations = [
  ["all is well", () => ({}), []],
  ["the cluster is starting", (at) => at < 10 && { [age]: "Inf", [tested]: never }, []],
  ["one round fails", (at) => at > 100 && { [failures]: 1 }, []],
  ["two rounds fail 30 minutes apart", (at) => ({ [failures]: (at > 100) + (at > 130) }), []],
  ["one compaction outruns an increment", (at) => at > 100 && { [gaps]: 1 }, []],
  ["every compaction does", (at) => ({ [gaps]: Math.floor(at / 5) }), ["BackupHistoryGaps"]],
  ["one test fails, and its retry passes", (at) => at > 100 && { [testFailures]: 1 }, []],
  ["the pod restarts once", (at) => at > 100 && at < 105 && down, []],
  [
    "no backup exists",
    () => ({ [age]: "Inf", [tested]: never }),
    ["BackupStale", "RestoreTestOverdue"],
  ],
  ["a round hangs", (at) => ({ [age]: at * 60 }), ["BackupStale"]],
  [
    "full backups or deletions fail",
    (at) => ({ [failures]: Math.floor(at / 5) }),
    ["BackupFailing"],
  ],
  ["the test hangs", () => ({ [tested]: 0 }), ["RestoreTestOverdue"]],
  [
    "the latest test failed",
    (at) => at >= 300 && { [tested]: 240 * 60, [testFailures]: 1 },
    ["RestoreTestFailing"],
  ],
  [
    "the first test failed before a scrape",
    () => ({ [tested]: never, [testFailures]: 1 }),
    ["RestoreTestFailing", "RestoreTestOverdue"],
  ],
  ["the pod is absent", () => absent, ["BackupStale", "RestoreTestOverdue"]],
  ["the pod crashes after each backup", (at) => at % 6 > 0 && down, ["BackupCrashLooping"]],
  [
    "the pod crashes before each backup",
    (at) => (at % 6 > 0 ? down : { [age]: "Inf" }),
    ["BackupCrashLooping", "BackupStale"],
  ],
];

const folder = useFolder("chart");
const { render } = offlineHelm(folder);

test("alerts on every lasting backup failure, and on no brief one", () => {
  const backup = { enabled: true, test: { every: "1h" } };
  const { spec } = render({ backup, monitoring: { enabled: true } })("PrometheusRule");
  testRules(spec, situations.map(testOf));
});

test("alerts on a certificate from when its renewal is due until it is renewed", () => {
  const { spec } = render({ monitoring: { enabled: true } })("PrometheusRule");
  const labels = '{namespace="default", job="portal-headless", file="tls.crt"}';
  const input_series = [
    { series: `portal_certificate_renewal_due${labels}`, values: "0x53 1x15 0x10" },
    { series: `portal_certificate_expiry_timestamp_seconds${labels}`, values: "3600x69 7800x10" },
  ];
  const firing = { "50m": [], "60m": ["Expiring"], "65m": ["Expiring", "Expired"], "75m": [] };
  const promql_expr_test = Object.entries(firing).map(([eval_time, alerts]) => ({
    expr: 'max by (alertname) (ALERTS{file="tls.crt", alertstate="firing"})',
    eval_time,
    exp_samples: alerts.map((one) => ({
      labels: `{alertname="PortalCertificate${one}"}`,
      value: 1,
    })),
  }));
  testRules(spec, [{ interval: "1m", input_series, promql_expr_test }]);
});

function testRules(spec, cases) {
  const tests = { rule_files: ["rules.json"], tests: cases };
  writeFileSync(join(folder, "rules.json"), JSON.stringify(spec));
  writeFileSync(join(folder, "tests.json"), JSON.stringify(tests));
  const options = { cwd: folder, encoding: "utf8" };
  const { status, stdout, stderr } = spawnSync(
    promtool(),
    ["test", "rules", "tests.json"],
    options,
  );
  assert.equal(status, 0, stdout + stderr);
}

function testOf([name, changesAt, alerts]) {
  const job = 'namespace="default", job="portal-backup"';
  const samples = Array.from({ length: minutes + 1 }, (_, at) => ({
    ...healthy(at),
    ...changesAt(at),
  }));
  const firing = `ALERTS{${job}, alertstate="firing"}`;
  return {
    name,
    interval: "1m",
    input_series: Object.keys(absent).map((metric) => ({
      series: `${metric}{${job}, pod="backup"}`,
      values: samples.map((sample) => sample[metric]).join(" "),
    })),
    // The alerts fire at the end, and no other one has fired before.
    promql_expr_test: [firing, `max_over_time(${firing}[${minutes}m])`].map((series) => ({
      expr: `max by (alertname) (${series}) # ${name}`,
      eval_time: `${minutes}m`,
      exp_samples: alerts.map((alert) => ({ labels: `{alertname="Portal${alert}"}`, value: 1 })),
    })),
  };
}

/** Returns the path of promtool. Debian's package is only unpacked, because it starts a server. */
function promtool() {
  const unpacked = buildOnce(join(root, "node_modules/.cache/portal/prometheus"), (cwd) => {
    const hasOwnPackage = spawnSync("apt-cache", ["show", "promtool"]).stdout?.length > 0;
    downloadPackages([hasOwnPackage ? "promtool" : "prometheus"], cwd);
    execFileSync("dpkg-deb", ["--extract", readdirSync(cwd)[0], "."], { cwd });
  });
  return join(unpacked, "usr/bin/promtool");
}
