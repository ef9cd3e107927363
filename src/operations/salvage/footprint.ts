// Lists what a log entry may read and write, in all branches and without applying it.

import { asBuffer, latin1 } from "../../base/bytes.ts";
import type { AuthInfo } from "../../store/auth/auth-info.ts";
import { CommandView } from "../../store/member/apply/command.ts";
import { CommandField as Field } from "../../store/member/apply/command-field.ts";
import { PrincipalCache } from "../../store/member/apply/principal-cache.ts";
import type { Entry } from "../../store/raft/types.ts";
import { decodeRequest, MalformedRequestError } from "../../wire/decode-request.ts";
import {
  AuthUserDeleteRequest,
  type Compare,
  DeleteRangeRequest,
  LeaseGrantRequest,
  LeaseRevokeRequest,
  PutRequest,
  TxnRequest,
} from "../../wire/generated/rpc.ts";

export interface Footprint {
  readonly field: number;
  readonly principal: AuthInfo;
  readonly compares: Compare[];
  readonly puts: PutRequest[];
  readonly deletes: DeleteRangeRequest[];
  /** The leases that the entry grants, revokes or attaches keys to. */
  readonly leases: bigint[];
  /** Whether the entry has a failure branch, or reads keys for its reply. */
  isComplex: boolean;
  /** A range at a past revision fails the whole transaction if that revision is compacted. */
  readsPast: boolean;
  /** The row that an auth command changes. */
  authRow?: readonly [table: "auth" | "authUsers" | "authRoles", name: string];
}

/** Returns undefined for an entry that holds no valid command. */
export function footprintOf(entry: Entry | undefined): Footprint | undefined {
  if (entry?.type !== 0 || entry.data.length === 0) return undefined;
  const data = asBuffer(entry.data);
  const { field, start, end, principalStart, principalEnd } = new CommandView().read(data);
  try {
    const principal = new PrincipalCache().read(data, principalStart, principalEnd);
    const lists = { compares: [], puts: [], deletes: [], leases: [] };
    const print: Footprint = { field, principal, ...lists, isComplex: false, readsPast: false };
    addRequest(print, [data, start, end]);
    for (const { lease } of print.puts) if (lease !== 0n) print.leases.push(lease);
    return print;
  } catch (error) {
    if (error instanceof MalformedRequestError) return undefined;
    throw error;
  }
}

/** Returns whether the entry may change which later writes are refused. */
export function changesAdmission(print: Footprint | undefined): boolean {
  return print?.authRow !== undefined || print?.field === Field.alarm;
}

const userChanges: readonly number[] = [
  Field.authUserAdd,
  Field.authUserDelete,
  Field.authUserChangePassword,
  Field.authUserGrantRole,
  Field.authUserRevokeRole,
];
const roleChanges: readonly number[] = [
  Field.authRoleAdd,
  Field.authRoleDelete,
  Field.authRoleGrantPermission,
  Field.authRoleRevokePermission,
];

function addRequest(print: Footprint, request: [data: Buffer, start: number, end: number]): void {
  const { field, puts, deletes, leases } = print;
  // Every request that changes a user or a role names it in its first field.
  const name = () => latin1(Buffer.from(decodeRequest(AuthUserDeleteRequest, ...request).name));
  if (field === Field.put) puts.push(decodeRequest(PutRequest, ...request));
  if (field === Field.deleteRange) deletes.push(decodeRequest(DeleteRangeRequest, ...request));
  if (field === Field.txn) addTxn(print, decodeRequest(TxnRequest, ...request));
  if (field === Field.leaseGrant) leases.push(decodeRequest(LeaseGrantRequest, ...request).ID);
  if (field === Field.leaseRevoke) leases.push(decodeRequest(LeaseRevokeRequest, ...request).ID);
  if (field === Field.authEnable || field === Field.authDisable)
    print.authRow = ["auth", "authEnabled"];
  if (userChanges.includes(field)) print.authRow = ["authUsers", name()];
  if (roleChanges.includes(field)) print.authRow = ["authRoles", name()];
}

function addTxn(print: Footprint, { compare, success, failure }: TxnRequest): void {
  for (const one of compare) print.compares.push(one);
  print.isComplex ||= failure.length > 0;
  for (const { request } of success.concat(failure)) {
    if (request?.$case === "requestPut") print.puts.push(request.value);
    else if (request?.$case === "requestDeleteRange") print.deletes.push(request.value);
    else if (request?.$case === "requestTxn") addTxn(print, request.value);
    else {
      print.isComplex = true;
      print.readsPast ||= request?.value.revision !== 0;
    }
  }
}
