// Compiles a user's roles into the key ranges that the user may read and write. The result is valid
// until any user or role changes.

import { asBuffer } from "../../base/bytes.ts";
import { type Permission, Permission_Type } from "../../wire/generated/auth.ts";
import type { AuthRole, AuthUser } from "./auth-rows.ts";
import { KeyRanges, keyAfter } from "./key-ranges.ts";
import type { KeyRange } from "./range-tree.ts";

/** The role that permits every operation, regardless of the permissions stored for it. */
export const rootRole = "root";

export interface UserPermissions {
  /**
   * Identifies the auth state from which these permissions were compiled. It is compared by
   * identity.
   */
  readonly generation: object;
  readonly exists: boolean;
  readonly isRoot: boolean;
  readonly reads: KeyRanges;
  readonly writes: KeyRanges;
}

const noRanges = new KeyRanges([]);

type Granted = Pick<UserPermissions, "reads" | "writes">;
type Roles = readonly (AuthRole | undefined)[];

/** Maximum number of cached role sets. The cache is cleared when it is full. */
const maxRoleSets = 4096;

/**
 * Caches compiled ranges by set of roles. Users with the same roles share an entry, which survives
 * changes to other users and roles. Without the cache, every auth change would make each user's
 * next request sort all its ranges again.
 */
export class PermissionCompiler {
  readonly #cache = new Map<string, { readonly roles: Roles; readonly granted: Granted }>();

  /**
   * Returns the permissions of `user`. Roles are compared by identity, so a changed role must be a
   * new object.
   */
  compile(
    generation: object,
    user: AuthUser | undefined,
    all: ReadonlyMap<string, AuthRole>,
  ): UserPermissions {
    if (user === undefined || user.roles.includes(rootRole)) {
      const exists = user !== undefined;
      return { generation, exists, isRoot: exists, reads: noRanges, writes: noRanges };
    }
    const name = JSON.stringify(user.roles);
    const roles = user.roles.map((role) => all.get(role));
    let cached = this.#cache.get(name);
    if (!cached?.roles.every((role, i) => role === roles[i])) {
      if (this.#cache.size >= maxRoleSets) this.#cache.clear();
      cached = { roles, granted: grantedBy(roles) };
      this.#cache.set(name, cached);
    }
    const { reads, writes } = cached.granted;
    return { generation, exists: true, isRoot: false, reads, writes };
  }
}

function grantedBy(roles: Roles): Granted {
  const reads: KeyRange[] = [];
  const writes: KeyRange[] = [];
  for (const role of roles) {
    for (const permission of role?.permissions ?? []) {
      const range = rangeOf(permission);
      const { permType } = permission;
      const isBoth = permType === Permission_Type.READWRITE;
      if (isBoth || permType === Permission_Type.READ) reads.push(range);
      if (isBoth || permType === Permission_Type.WRITE) writes.push(range);
    }
  }
  return { reads: new KeyRanges(reads), writes: new KeyRanges(writes) };
}

function rangeOf(permission: Permission): KeyRange {
  const start = keyText(permission.key);
  const end = keyText(permission.rangeEnd);
  return { start, end: end === "" ? keyAfter(start) : normalizeRangeEnd(end) };
}

/** Converts etcd's unbounded range end, a single zero byte, to the "" that KeyRanges uses. */
export function normalizeRangeEnd(end: string): string {
  return end === "\0" ? "" : end;
}

export function keyText(bytes: Uint8Array): string {
  return asBuffer(bytes).latin1Slice(0, bytes.length);
}
