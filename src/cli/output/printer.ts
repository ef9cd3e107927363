// The interface that every output format implements. A printer converts results to bytes and does
// no I/O.

import type { AuthStatus, RolePermissions, UserRoles } from "../../client/auth.ts";
import type { Member, MemberAdded, MemberList } from "../../client/cluster.ts";
import type {
  DeleteResult,
  PutResult,
  RangeResult,
  ResponseHeader,
} from "../../client/kv/results.ts";
import type { LeaseRenewal, LeaseTimeToLive } from "../../client/lease/lease.ts";
import type { LeaseList } from "../../client/lease/leases.ts";
import type { Alarm, KvHash, MemberStatus } from "../../client/maintenance.ts";
import type { WatchBatch } from "../../client/watch/watch-event.ts";
import type { ClusterReport, HealthCheck } from "../commands/cluster/cluster-report.ts";
import type { OutputFormat } from "../commands/global-options.ts";
import type { Colors } from "./colors.ts";

export type Output = string | Uint8Array;

export type TxnStep =
  | { readonly kind: "put"; readonly result: PutResult }
  | { readonly kind: "range"; readonly result: RangeResult }
  | { readonly kind: "delete"; readonly result: DeleteResult };

export interface TxnReport {
  readonly header: ResponseHeader;
  readonly succeeded: boolean;
  readonly steps: readonly TxnStep[];
}

export interface LeaseGranted {
  readonly header: ResponseHeader;
  readonly id: bigint;
  readonly grantedTtlMs: number;
}

export interface EndpointHealth {
  readonly endpoint: string;
  readonly healthy: boolean;
  readonly tookMs: number;
  /** Empty when healthy. */
  readonly error: string;
}

export interface EndpointStatus {
  readonly endpoint: string;
  readonly status: MemberStatus;
}

export interface EndpointHash {
  readonly endpoint: string;
  readonly hash: KvHash;
}

export type MemberChange =
  | { readonly kind: "added"; readonly result: MemberAdded; readonly name: string }
  | {
      readonly kind: "removed" | "updated" | "promoted";
      readonly id: bigint;
      readonly result: MemberList;
    };

export interface AlarmReport {
  /** Undefined for `alarm disarm`, which combines any number of responses. */
  readonly header: ResponseHeader | undefined;
  readonly alarms: readonly Alarm[];
}

export interface Downgraded {
  readonly header: ResponseHeader;
  /** The cluster version. */
  readonly version: string;
}

/** A list of user names or role names. */
export interface NameList {
  readonly header: ResponseHeader;
  readonly kind: "users" | "roles";
  readonly names: readonly string[];
}

/** A summary of a snapshot file. */
export interface SnapshotStatus {
  /** CRC-32C of all bucket names, keys and values. */
  readonly hash: number;
  readonly revision: number;
  readonly totalKeys: number;
  readonly totalSizeBytes: number;
  /** The storage version. Empty for a snapshot from etcd before 3.6. */
  readonly version: string;
}

export interface Printer {
  readonly format: OutputFormat;
  put(result: PutResult): Output;
  range(result: RangeResult, options: RangePrintOptions): Output;
  delete(result: DeleteResult): Output;
  txn(report: TxnReport): Output;
  watch(batch: WatchBatch): Output;
  leaseGranted(lease: LeaseGranted): Output;
  leaseRevoked(id: bigint, header: ResponseHeader): Output;
  leaseRenewed(renewal: LeaseRenewal): Output;
  leaseTimeToLive(result: LeaseTimeToLive, options: { readonly keys: boolean }): Output;
  leaseList(list: LeaseList): Output;
  memberList(list: MemberList): Output;
  memberChanged(change: MemberChange): Output;
  endpointHealth(list: readonly EndpointHealth[]): Output;
  endpointStatus(list: readonly EndpointStatus[]): Output;
  endpointHash(list: readonly EndpointHash[]): Output;
  snapshotStatus(status: SnapshotStatus): Output;
  /** Formats a successful change. `sentence` is the confirmation for the human-readable formats. */
  done(header: ResponseHeader, sentence: string): Output;
  authStatus(status: AuthStatus): Output;
  nameList(list: NameList): Output;
  userRoles(name: string, result: UserRoles): Output;
  rolePermissions(name: string, result: RolePermissions): Output;
  alarms(report: AlarmReport): Output;
  downgrade(action: string, result: Downgraded): Output;
  clusterStatus(report: ClusterReport): Output;
  clusterHealth(checks: readonly HealthCheck[]): Output;
}

export interface RangePrintOptions {
  readonly valueOnly: boolean;
  readonly countOnly: boolean;
}

export const plainRange: RangePrintOptions = { valueOnly: false, countOnly: false };

/** Formats the result of one operation in a transaction. */
export function stepOutput(printer: Printer, step: TxnStep): Output {
  switch (step.kind) {
    case "put":
      return printer.put(step.result);
    case "range":
      return printer.range(step.result, plainRange);
    case "delete":
      return printer.delete(step.result);
  }
}

/** Formats a lease ID as 16 hexadecimal digits. */
export function leaseHex(id: bigint): string {
  return BigInt.asUintN(64, id).toString(16).padStart(16, "0");
}

export function memberStatusWord(member: Member): "started" | "unstarted" {
  return member.name === "" ? "unstarted" : "started";
}

/** Formats bytes as `\x61\x62`. */
export function hexBytes(bytes: Uint8Array): string {
  let text = "";
  for (const byte of bytes) text += `\\x${byte.toString(16).padStart(2, "0")}`;
  return text;
}

export interface PrinterOptions {
  readonly hex: boolean;
  readonly colors: Colors;
}
