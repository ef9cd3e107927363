// The default output format. Without colours, it is byte-for-byte identical to etcdctl's: keys and
// values on separate lines, and one sentence for other results.

import { formatDuration } from "../../base/text/durations.ts";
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
import { goQuote } from "../text/go-quote.ts";
import { ByteLines } from "./byte-lines.ts";
import { clusterHealthText, clusterStatusText } from "./cluster-rows.ts";
import { permissionLines } from "./permissions.ts";
import type { PrinterOptions } from "./printer.ts";
import {
  type AlarmReport,
  type Downgraded,
  type EndpointHash,
  type EndpointHealth,
  type EndpointStatus,
  hexBytes,
  leaseHex,
  type MemberChange,
  type NameList,
  type Output,
  type Printer,
  plainRange,
  type RangePrintOptions,
  type SnapshotStatus,
  stepOutput,
  type TxnReport,
} from "./printer.ts";
import { hashRow, memberRow, snapshotRow, statusRow } from "./rows.ts";

export class SimplePrinter implements Printer {
  readonly format = "simple";
  readonly #options: PrinterOptions;

  constructor(options: PrinterOptions) {
    this.#options = options;
  }

  put(result: PutResult): Output {
    const lines = new ByteLines().line("OK");
    if (result.previous) this.#pair(lines, result.previous, plainRange);
    return lines.toBytes();
  }

  range(result: RangeResult, options: RangePrintOptions): Output {
    if (options.countOnly) return `${result.count}\n`;
    const lines = new ByteLines();
    for (const kv of result.kvs) this.#pair(lines, kv, options);
    return lines.toBytes();
  }

  delete(result: DeleteResult): Output {
    const lines = new ByteLines().line(String(result.deleted));
    for (const kv of result.previous) this.#pair(lines, kv, plainRange);
    return lines.toBytes();
  }

  txn(report: TxnReport): Output {
    const { colors } = this.#options;
    const lines = new ByteLines();
    lines.line(report.succeeded ? colors.green("SUCCESS") : colors.yellow("FAILURE"));
    for (const step of report.steps) lines.line("").append(stepOutput(this, step));
    return lines.toBytes();
  }

  watch(batch: WatchBatch): Output {
    const { colors } = this.#options;
    const lines = new ByteLines();
    if (batch.progress) lines.line(`progress notify: ${batch.revision}`);
    for (const event of batch.events) {
      lines.line(event.type === "put" ? colors.green("PUT") : colors.red("DELETE"));
      if (event.previous) this.#pair(lines, event.previous, plainRange);
      this.#pair(lines, event.kv, plainRange);
    }
    return lines.toBytes();
  }

  leaseGranted(lease: { readonly id: bigint; readonly grantedTtlMs: number }): Output {
    return `lease ${leaseHex(lease.id)} granted with TTL(${lease.grantedTtlMs / 1000}s)\n`;
  }

  leaseRevoked(id: bigint): Output {
    return `lease ${leaseHex(id)} revoked\n`;
  }

  leaseRenewed(renewal: LeaseRenewal): Output {
    return `lease ${leaseHex(renewal.id)} keepalived with TTL(${renewal.ttlMs / 1000})\n`;
  }

  leaseTimeToLive(result: LeaseTimeToLive, options: { readonly keys: boolean }): Output {
    const id = leaseHex(result.id);
    if (result.grantedTtlMs === 0 && result.ttlMs < 0) {
      return `lease ${id} already expired\n`;
    }
    const granted = `granted with TTL(${result.grantedTtlMs / 1000}s)`;
    const lines = new ByteLines();
    const sentence = `lease ${id} ${granted}, remaining(${result.ttlMs / 1000}s)`;
    if (!options.keys) return lines.line(sentence).toBytes();
    const keys = result.keys.flatMap((key, index) => (index === 0 ? [key] : [" ", key]));
    return lines.line(sentence, ", attached keys([", ...keys, "])").toBytes();
  }

  leaseList(list: LeaseList): Output {
    const lines = new ByteLines().line(`found ${list.ids.length} leases`);
    for (const id of list.ids) lines.line(leaseHex(id));
    return lines.toBytes();
  }

  memberList(list: MemberList): Output {
    return list.members.map((member) => `${memberRow(member).join(", ")}\n`).join("");
  }

  memberChanged(change: MemberChange): Output {
    const cluster = hex16(change.result.header.clusterId);
    switch (change.kind) {
      case "added": {
        const { member } = change.result;
        const role = member.isLearner ? " as learner " : " ";
        return `Member ${hex16(member.id)} added${role}to cluster ${cluster}\n${newMemberVariables(change)}`;
      }
      case "removed":
        return `Member ${hex16(change.id)} removed from cluster ${cluster}\n`;
      default:
        return `Member ${hex16(change.id)} ${change.kind} in cluster ${cluster}\n`;
    }
  }

  endpointHealth(list: readonly EndpointHealth[]): Output {
    const { colors } = this.#options;
    return list
      .filter((entry) => entry.healthy)
      .map(({ endpoint, tookMs }) => {
        const took = formatDuration(tookMs);
        return `${endpoint} is ${colors.green("healthy")}: successfully committed proposal: took = ${took}\n`;
      })
      .join("");
  }

  endpointStatus(list: readonly EndpointStatus[]): Output {
    return list.map((entry) => `${statusRow(entry).join(", ")}\n`).join("");
  }

  endpointHash(list: readonly EndpointHash[]): Output {
    return list.map((entry) => `${hashRow(entry).join(", ")}\n`).join("");
  }

  snapshotStatus(status: SnapshotStatus): Output {
    return `${snapshotRow(status).join(", ")}\n`;
  }

  done(_header: ResponseHeader, sentence: string): Output {
    return `${sentence}\n`;
  }

  authStatus(status: AuthStatus): Output {
    return `Authentication Status: ${status.enabled}\nAuthRevision: ${status.authRevision}\n`;
  }

  nameList(list: NameList): Output {
    return list.names.map((name) => `${name}\n`).join("");
  }

  userRoles(name: string, result: UserRoles): Output {
    return `User: ${name}\nRoles:${result.roles.map((role) => ` ${role}`).join("")}\n`;
  }

  rolePermissions(name: string, result: RolePermissions): Output {
    const lines = new ByteLines().line(`Role ${name}`);
    for (const [title, type] of [
      ["KV Read:", "read"],
      ["KV Write:", "write"],
    ] as const) {
      lines.line(title);
      for (const parts of permissionLines(name, result.permissions, type)) {
        lines.line("\t", ...parts);
      }
    }
    return lines.toBytes();
  }

  alarms(report: AlarmReport): Output {
    return report.alarms
      .map(({ memberId, alarm }) => `memberID:${memberId} alarm:${alarm.toUpperCase()}\n`)
      .join("");
  }

  downgrade(action: string, { version }: Downgraded): Output {
    return `Downgrade ${action} success, cluster version ${version}\n`;
  }

  clusterStatus(report: ClusterReport): Output {
    return clusterStatusText(report, this.#options.colors);
  }

  clusterHealth(checks: readonly HealthCheck[]): Output {
    return clusterHealthText(checks, this.#options.colors);
  }

  #pair(lines: ByteLines, kv: KeyValue, options: RangePrintOptions): void {
    const { hex, colors } = this.#options;
    if (!options.valueOnly) {
      const key = hex ? hexBytes(kv.key) : kv.key;
      if (colors.isColorSupported) lines.line(colors.cyan(hex ? hexBytes(kv.key) : kv.keyText));
      else lines.line(key);
    }
    lines.line(hex ? hexBytes(kv.value) : kv.value);
  }
}

/** Returns the environment variables to start the new member with. */
function newMemberVariables(change: Extract<MemberChange, { kind: "added" }>): string {
  const { member, members } = change.result;
  const cluster = members.flatMap(({ id, name, peerUrls }) =>
    peerUrls.map((url) => `${id === member.id ? change.name : name}=${url}`),
  );
  return [
    "",
    `ETCD_NAME=${goQuote(change.name)}`,
    `ETCD_INITIAL_CLUSTER=${goQuote(cluster.join(","))}`,
    `ETCD_INITIAL_ADVERTISE_PEER_URLS=${goQuote(member.peerUrls.join(","))}`,
    'ETCD_INITIAL_CLUSTER_STATE="existing"',
    "",
  ].join("\n");
}

function hex16(id: bigint): string {
  return id.toString(16).padStart(16, " ");
}
