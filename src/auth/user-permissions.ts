// What one user may do, worked out once from the user's roles and kept until any user or role changes.

import { asBuffer } from "../base/bytes.ts";
import { type Permission, Permission_Type } from "../wire/generated/auth.ts";
import type { AuthRole, AuthUser } from "./auth-rows.ts";
import { KeyRanges, keyAfter } from "./key-ranges.ts";
import type { KeyRange } from "./range-tree.ts";

/** The role that may do everything, whatever is stored for it. */
export const rootRole = "root";

export interface UserPermissions {
  /** Stands for the state of the store for which this was worked out; compared by identity. */
  readonly state: object;
  readonly exists: boolean;
  readonly isRoot: boolean;
  readonly reads: KeyRanges;
  readonly writes: KeyRanges;
}

const nothing = new KeyRanges([]);

export function compilePermissions(
  state: object,
  user: AuthUser | undefined,
  roles: ReadonlyMap<string, AuthRole>,
): UserPermissions {
  if (user === undefined) {
    return { state, exists: false, isRoot: false, reads: nothing, writes: nothing };
  }
  const isRoot = user.roles.includes(rootRole);
  if (isRoot) return { state, exists: true, isRoot, reads: nothing, writes: nothing };
  const reads: KeyRange[] = [];
  const writes: KeyRange[] = [];
  for (const name of user.roles) {
    for (const permission of roles.get(name)?.permissions ?? []) {
      const range = rangeOf(permission);
      const { permType } = permission;
      const isBoth = permType === Permission_Type.READWRITE;
      if (isBoth || permType === Permission_Type.READ) reads.push(range);
      if (isBoth || permType === Permission_Type.WRITE) writes.push(range);
    }
  }
  return {
    state,
    exists: true,
    isRoot,
    reads: new KeyRanges(reads),
    writes: new KeyRanges(writes),
  };
}

function rangeOf(permission: Permission): KeyRange {
  const start = keyText(permission.key);
  const end = keyText(permission.rangeEnd);
  return { start, end: end === "" ? keyAfter(start) : endOf(end) };
}

/** An end of one zero byte means: to the last key. */
export function endOf(end: string): string {
  return end === "\0" ? "" : end;
}

export function keyText(bytes: Uint8Array): string {
  return asBuffer(bytes).latin1Slice(0, bytes.length);
}
