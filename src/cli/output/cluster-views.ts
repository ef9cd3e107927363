// Formats the output of `portal cluster`: a table of members that fits in 80 columns, and a list of
// health checks.

import { escapeLine } from "../../base/text/escape-controls.ts";
import { humanBytes } from "../../base/text/human-bytes.ts";
import {
  type ClusterReport,
  describeForeign,
  lagOf,
  leaderOf,
} from "../../operations/check/cluster-report.ts";
import type { HealthCheck } from "../../operations/check/health-checks.ts";
import { describeDamage } from "../../wire/repair-report.ts";
import type { Colors } from "../terminal/cli-io.ts";
import type { GoJson } from "./go-json.ts";
import { fieldLines, paragraphs, type View } from "./view.ts";

const clusterColumns = ["NAME", "ROLE", "ENDPOINT", "INDEX", "LAG", "DB SIZE", "RTT"] as const;

/** Index of the first numeric column. Numeric columns are right-aligned. */
const clusterFirstNumericColumn = 3;

/** JSON has the releases regardless of `showsReleases`, because a new field disturbs no parser. */
export function clusterStatusView(report: ClusterReport, showsReleases = false): View {
  const rows = clusterRows(report);
  const releases = showsReleases
    ? report.members.map(({ release, status }) => release ?? (status ? "unknown" : "-"))
    : [];
  const columns = [...clusterColumns, ...(showsReleases ? ["RELEASE"] : [])];
  const wideRows = rows.map((row, at) => row.concat(releases[at] ?? []));
  const rowFields = (row: string[]) =>
    columns.map((column, at) => fieldLines({ [column]: row[at] ?? "" })).join("");
  return {
    simple: ({ colors }) => clusterStatusText(report, [columns, ...wideRows], colors),
    json: () => clusterStatusJson(report),
    fields: () => paragraphs(wideRows, rowFields),
    table({ colors, draw }) {
      const painted = rows.map((row) => row.with(1, paintRole(row[1] ?? "", colors)));
      const table = draw(clusterColumns, painted, clusterFirstNumericColumn);
      // With borders, another column would not fit, so the releases follow the table.
      const lines = releases.map((release, at) => `release of ${rows[at]?.[0]}: ${release}\n`);
      const problems = clusterProblems(report).map((problem) => `${colors.red(problem)}\n`);
      return `${clusterTitle(report)}\n${table}${lines.join("")}${problems.join("")}`;
    },
  };
}

export function clusterHealthView(checks: readonly HealthCheck[]): View {
  const healthy = checks.every(({ verdict }) => verdict !== "failed");
  return {
    simple: ({ colors }) => clusterHealthText(checks, colors),
    json: () => ({ healthy, checks: checks.map((check) => ({ ...check })) }),
    fields: () =>
      checks.map((one) => fieldLines({ [one.name]: `${one.verdict}: ${one.text}` })).join(""),
    table({ colors, draw }) {
      const paint = { ok: colors.green, warning: colors.yellow, failed: colors.red };
      const rows = checks.map(({ name, verdict, text, details = [] }) => [
        name,
        paint[verdict](verdict),
        [text, ...details].join("\n"),
      ]);
      return draw(["CHECK", "VERDICT", "WHY"], rows);
    },
  };
}

function clusterRows(report: ClusterReport): string[][] {
  return report.members.map((entry) => {
    const { member, role, endpoint, status, roundTripMs } = entry;
    const number = (value: number | undefined) => (value === undefined ? "-" : String(value));
    return [
      escapeLine(member.name) || member.id.toString(16),
      role,
      endpoint || "-",
      number(status?.raftIndex),
      number(lagOf(report, entry)),
      status ? humanBytes(status.dbSizeBytes) : "-",
      roundTripMs === undefined ? "-" : `${roundTripMs.toFixed(roundTripMs < 10 ? 1 : 0)} ms`,
    ];
  });
}

/** Returns a title such as "cluster 1a2b: 3 members, leader m1, term 2, version 3.7.3". */
function clusterTitle(report: ClusterReport): string {
  const leader = leaderOf(report);
  const count = report.members.length;
  const learners = report.members.filter(({ member }) => member.isLearner).length;
  const versions = new Set(
    report.members.flatMap(({ status }) => (status ? [status.version] : [])),
  );
  return [
    `cluster ${report.clusterId.toString(16)}: ${count} ${count === 1 ? "member" : "members"}${
      learners > 0 ? ` (${learners} ${learners === 1 ? "learner" : "learners"})` : ""
    }`,
    leader ? `leader ${leader.member.name}, term ${leader.status?.raftTerm}` : "no leader",
    ...(versions.size > 0 ? [`version ${[...versions].sort().join(" and ")}`] : []),
  ].join(", ");
}

/** Returns one line for each member error and alarm. */
function clusterProblems(report: ClusterReport): string[] {
  return [
    ...describeForeign(report),
    ...report.members.flatMap(({ member, problem, status, repair }) => [
      ...(repair?.damages ?? []).map((damage) => `${member.name}: ${describeDamage(damage)}`),
      ...(problem ? [`${member.name}: ${problem}`] : []),
      ...(status?.errors ?? []).map((error) => `${member.name}: ${error}`),
    ]),
    ...report.alarms.map(({ memberId, alarm }) => {
      const found = report.members.find(({ member }) => member.id === memberId);
      return `${found?.member.name ?? memberId.toString(16)}: alarm ${alarm}`;
    }),
  ];
}

function clusterStatusText(report: ClusterReport, rows: string[][], colors: Colors): string {
  const widths = clusterColumns.map((_, column) =>
    Math.max(...rows.map((row) => (row[column] ?? "").length)),
  );
  const lines = rows.map((row, line) => {
    const cells = row.map((cell, column) => {
      const width = widths[column] ?? 0;
      const padded = column < clusterFirstNumericColumn ? cell.padEnd(width) : cell.padStart(width);
      if (line === 0) return colors.bold(padded);
      return column === 1 ? paintRole(padded, colors) : padded;
    });
    return cells.join("  ").trimEnd();
  });
  const problems = clusterProblems(report).map((problem) => colors.red(problem));
  return `${[clusterTitle(report), "", ...lines, ...problems].join("\n")}\n`;
}

function paintRole(role: string, colors: Colors): string {
  switch (role.trim()) {
    case "leader":
      return colors.green(role);
    case "unreachable":
      return colors.red(role);
    case "unstarted":
    case "repairing":
    case "learner":
      return colors.yellow(role);
    default:
      return role;
  }
}

function clusterHealthText(checks: readonly HealthCheck[], colors: Colors): string {
  const width = Math.max(...checks.map(({ name }) => name.length));
  const marks = {
    ok: colors.green("ok      "),
    warning: colors.yellow("warning "),
    failed: colors.red("FAILED  "),
  };
  const lines = checks.flatMap(({ name, verdict, text, details = [] }) => [
    `${marks[verdict]}${name.padEnd(width)}  ${text}`,
    ...details.map((detail) => `${" ".repeat(8 + width + 2)}${detail}`),
  ]);
  return `${lines.join("\n")}\n`;
}

/** Returns the report as JSON. IDs are numbers, as in the other JSON output. */
function clusterStatusJson(report: ClusterReport): GoJson {
  const leader = leaderOf(report);
  return {
    clusterId: report.clusterId,
    leader: leader?.member.id ?? 0n,
    members: report.members.map((entry) => {
      const { member, role, endpoint, status, roundTripMs, problem } = entry;
      return {
        id: member.id,
        name: member.name,
        role,
        endpoint,
        ...(entry.release && { release: entry.release }),
        ...(status && {
          version: status.version,
          raftTerm: status.raftTerm,
          raftIndex: status.raftIndex,
          raftAppliedIndex: status.raftAppliedIndex,
          lag: lagOf(report, entry) ?? 0,
          dbSize: status.dbSizeBytes,
          dbSizeInUse: status.dbSizeInUseBytes,
          dbSizeQuota: status.dbQuotaBytes,
          roundTripMs: Math.round((roundTripMs ?? 0) * 1000) / 1000,
          errors: [...status.errors],
        }),
        ...(problem && { problem }),
      };
    }),
    alarms: report.alarms.map(({ memberId, alarm }) => ({ memberId, alarm })),
  };
}
