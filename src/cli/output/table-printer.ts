// The `table` output format. etcdctl has tables only for members and endpoints, but Portal supports
// this format for every result.

import Table from "cli-table3";
import type { AuthStatus, RolePermissions, UserRoles } from "../../client/auth.ts";
import type { MemberList } from "../../client/cluster.ts";
import type { KeyValue } from "../../client/kv/key-value.ts";
import type {
  DeleteResult,
  PutResult,
  RangeResult,
  ResponseHeader,
} from "../../client/kv/results.ts";
import type { LeaseRenewal, LeaseTimeToLive } from "../../client/lease/lease.ts";
import type { LeaseList } from "../../client/lease/leases.ts";
import type { WatchBatch } from "../../client/watch/watch-event.ts";
import type { ClusterReport, HealthCheck } from "../commands/cluster/cluster-report.ts";
import {
  clusterColumns,
  clusterFirstNumericColumn,
  clusterProblems,
  clusterRows,
  clusterTitle,
  paintRole,
} from "./cluster-rows.ts";
import { isOpenRange, isWholeKeyspace, prefixOf } from "./permissions.ts";
import type { PrinterOptions } from "./printer.ts";
import {
  type AlarmReport,
  type Downgraded,
  type EndpointHash,
  type EndpointHealth,
  type EndpointStatus,
  hexBytes,
  type LeaseGranted,
  leaseHex,
  type MemberChange,
  type NameList,
  type Output,
  type Printer,
  type RangePrintOptions,
  type SnapshotStatus,
  stepOutput,
  type TxnReport,
} from "./printer.ts";
import {
  hashColumns,
  hashRow,
  healthColumns,
  healthRow,
  memberColumns,
  memberRow,
  snapshotColumns,
  snapshotRow,
  statusColumns,
  statusRow,
} from "./rows.ts";

const pairColumns = ["KEY", "VALUE", "CREATED", "MODIFIED", "VERSION", "LEASE"] as const;
const pairFirstNumericColumn = 2;

export class TablePrinter implements Printer {
  readonly format = "table";
  readonly #options: PrinterOptions;

  constructor(options: PrinterOptions) {
    this.#options = options;
  }

  put(result: PutResult): Output {
    const summary = `OK, revision ${result.revision}\n`;
    return result.previous ? `${summary}previous:\n${this.#pairs([result.previous])}` : summary;
  }

  range(result: RangeResult, options: RangePrintOptions): Output {
    if (options.countOnly) return this.#table(["COUNT"], [[String(result.count)]], 0);
    const notShown = result.count - result.kvs.length;
    const more = result.more && notShown > 0 ? `${notShown} more\n` : "";
    return this.#pairs(result.kvs) + more;
  }

  delete(result: DeleteResult): Output {
    const summary = `${result.deleted} deleted, revision ${result.revision}\n`;
    return result.previous.length > 0 ? summary + this.#pairs(result.previous) : summary;
  }

  txn(report: TxnReport): Output {
    const { colors } = this.#options;
    const summary = report.succeeded ? colors.green("SUCCESS") : colors.yellow("FAILURE");
    return `${summary}\n${report.steps.map((step) => stepOutput(this, step)).join("")}`;
  }

  watch(batch: WatchBatch): Output {
    if (batch.progress) return `progress notify: ${batch.revision}\n`;
    const { colors } = this.#options;
    const rows = batch.events.map((event) => [
      event.type === "put" ? colors.green("PUT") : colors.red("DELETE"),
      this.#bytes(event.kv.key),
      this.#bytes(event.kv.value),
      String(event.revision),
      event.previous ? this.#bytes(event.previous.value) : "",
    ]);
    return this.#table(["EVENT", "KEY", "VALUE", "REVISION", "BEFORE"], rows);
  }

  leaseGranted(lease: LeaseGranted): Output {
    return this.#table(["LEASE", "TTL"], [[leaseHex(lease.id), `${lease.grantedTtlMs / 1000}s`]]);
  }

  leaseRevoked(id: bigint): Output {
    return `lease ${leaseHex(id)} revoked\n`;
  }

  leaseRenewed(renewal: LeaseRenewal): Output {
    return `lease ${leaseHex(renewal.id)} keepalived with TTL(${renewal.ttlMs / 1000})\n`;
  }

  leaseTimeToLive(result: LeaseTimeToLive, options: { readonly keys: boolean }): Output {
    const granted = result.grantedTtlMs / 1000;
    const remaining = result.ttlMs < 0 ? "expired" : `${result.ttlMs / 1000}s`;
    const row = [leaseHex(result.id), `${granted}s`, remaining];
    if (!options.keys) return this.#table(["LEASE", "GRANTED", "REMAINING"], [row]);
    const keys = result.keys.map((key) => this.#bytes(key)).join("\n");
    return this.#table(["LEASE", "GRANTED", "REMAINING", "KEYS"], [[...row, keys]]);
  }

  leaseList(list: LeaseList): Output {
    return this.#table(
      ["LEASE"],
      list.ids.map((id) => [leaseHex(id)]),
    );
  }

  memberList(list: MemberList): Output {
    return this.#table(memberColumns, list.members.map(memberRow));
  }

  memberChanged(change: MemberChange): Output {
    return this.memberList(change.result);
  }

  endpointHealth(list: readonly EndpointHealth[]): Output {
    const { colors } = this.#options;
    const rows = list.map((entry) => {
      const [endpoint = "", health = "", ...rest] = healthRow(entry);
      return [endpoint, entry.healthy ? colors.green(health) : colors.red(health), ...rest];
    });
    return this.#table(healthColumns, rows);
  }

  endpointStatus(list: readonly EndpointStatus[]): Output {
    // Transpose the table, because one row with all the fields would be wider than a terminal.
    const [endpoints, ...lines] = statusColumns.map((column, index) => [
      column,
      ...list.map((entry) => statusRow(entry)[index] ?? ""),
    ]);
    return this.#table(endpoints ?? [], lines);
  }

  endpointHash(list: readonly EndpointHash[]): Output {
    return this.#table(hashColumns, list.map(hashRow), 1);
  }

  snapshotStatus(status: SnapshotStatus): Output {
    return this.#table(snapshotColumns, [snapshotRow(status)], 0);
  }

  done(_header: ResponseHeader, sentence: string): Output {
    return `${sentence}\n`;
  }

  authStatus(status: AuthStatus): Output {
    const { colors } = this.#options;
    const enabled = status.enabled ? colors.green("enabled") : colors.yellow("disabled");
    return this.#table(
      ["AUTHENTICATION", "AUTH REVISION"],
      [[enabled, String(status.authRevision)]],
      1,
    );
  }

  nameList(list: NameList): Output {
    return this.#table(
      [list.kind === "users" ? "USER" : "ROLE"],
      list.names.map((name) => [name]),
    );
  }

  userRoles(name: string, result: UserRoles): Output {
    return this.#table(["USER", "ROLES"], [[name, result.roles.join("\n")]]);
  }

  rolePermissions(name: string, result: RolePermissions): Output {
    const rows = result.permissions.map((permission) => {
      const { key, rangeEnd, type } = permission;
      const prefix = prefixOf(permission);
      const keys = isWholeKeyspace(permission)
        ? "all keys"
        : prefix !== undefined
          ? `prefix ${this.#bytes(prefix)}`
          : rangeEnd.length === 0
            ? this.#bytes(key)
            : isOpenRange(permission)
              ? `from ${this.#bytes(key)}`
              : `from ${this.#bytes(key)} to before ${this.#bytes(rangeEnd)}`;
      return [name, type, keys];
    });
    // The root role has full access without explicit permissions.
    if (rows.length === 0) rows.push([name, name === "root" ? "readwrite" : "none", ""]);
    return this.#table(["ROLE", "PERMISSION", "KEYS"], rows);
  }

  alarms(report: AlarmReport): Output {
    const { colors } = this.#options;
    if (report.alarms.length === 0) return `${colors.green("no alarm")}\n`;
    const rows = report.alarms.map(({ memberId, alarm }) => [
      memberId.toString(16),
      colors.red(alarm.toUpperCase()),
    ]);
    return this.#table(["MEMBER", "ALARM"], rows);
  }

  downgrade(action: string, { version }: Downgraded): Output {
    return `Downgrade ${action} success, cluster version ${version}\n`;
  }

  clusterStatus(report: ClusterReport): Output {
    const { colors } = this.#options;
    const rows = clusterRows(report).map(([name = "", role = "", ...rest]) => [
      name,
      paintRole(role, colors),
      ...rest,
    ]);
    const problems = clusterProblems(report).map((problem) => `${colors.red(problem)}\n`);
    const table = this.#table(clusterColumns, rows, clusterFirstNumericColumn);
    return `${clusterTitle(report)}\n${table}${problems.join("")}`;
  }

  clusterHealth(checks: readonly HealthCheck[]): Output {
    const { colors } = this.#options;
    const paint = { ok: colors.green, warning: colors.yellow, failed: colors.red };
    return this.#table(
      ["CHECK", "VERDICT", "WHY"],
      checks.map(({ name, verdict, text, details = [] }) => [
        name,
        paint[verdict](verdict),
        [text, ...details].join("\n"),
      ]),
    );
  }

  #pairs(kvs: readonly KeyValue[]): string {
    const rows = kvs.map((kv) => [
      this.#bytes(kv.key),
      this.#bytes(kv.value),
      String(kv.createRevision),
      String(kv.modRevision),
      String(kv.version),
      kv.lease === 0n ? "" : leaseHex(kv.lease),
    ]);
    return this.#table(pairColumns, rows, pairFirstNumericColumn);
  }

  #bytes(bytes: Uint8Array): string {
    if (this.#options.hex) return hexBytes(bytes);
    // Escape control characters other than newline. They would break the table and could control
    // the terminal.
    return Buffer.from(bytes)
      .toString()
      .replace(/[^\P{Cc}\n]/gu, (char) => `\\x${char.charCodeAt(0).toString(16).padStart(2, "0")}`);
  }

  /** Renders a table. Columns from index `firstNumber` onwards are right-aligned. */
  #table(
    columns: readonly string[],
    rows: readonly (readonly string[])[],
    firstNumber = columns.length,
  ): string {
    const { colors } = this.#options;
    const table = new Table({
      head: columns.map((column) => colors.bold(column)),
      colAligns: columns.map((_, index) => (index < firstNumber ? "left" : "right")),
      style: { head: [], border: colors.isColorSupported ? ["gray"] : [], compact: true },
    });
    for (const row of rows) table.push([...row]);
    return `${table.toString()}\n`;
  }
}
