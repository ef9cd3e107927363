// Encodes and decodes the persisted auth state. The rows are byte-compatible with etcd's `auth`,
// `authUsers` and `authRoles` buckets.

import { readUint64 } from "../../base/bytes.ts";
import { type Permission, Role, User } from "../../wire/generated/auth.ts";

export type AuthTable = "auth" | "authUsers" | "authRoles";

/** Stages row writes, which are committed together with the command that is being applied. */
export interface AuthRows {
  stage(table: AuthTable, key: Uint8Array, value: Uint8Array | undefined): void;
}

/**
 * Reads the stored rows when a database is opened. The buffers are valid only during the `visit`
 * call.
 */
export interface AuthTables {
  scan(table: AuthTable, range: object, visit: (key: Buffer, value: Buffer) => undefined): void;
}

export interface AuthUser {
  readonly name: string;
  /** The bcrypt hash, or "" if the user has no password. */
  readonly passwordHash: string;
  /** Role names, sorted in byte order. */
  readonly roles: readonly string[];
  /** True if the user can authenticate only with a client certificate. */
  readonly noPassword: boolean;
  /**
   * False for users created before etcd 3.4. Their rows have no options field, and rewriting a row
   * does not add one.
   */
  readonly hasOptions: boolean;
}

export interface AuthRole {
  readonly name: string;
  /** The role's permissions, sorted by key. */
  readonly permissions: readonly Permission[];
}

/** Maximum length of a user or role name, which is the backend's maximum key size. */
export const maxNameBytes = 1978;

export const AuthKey = {
  enabled: Buffer.from("authEnabled"),
  revision: Buffer.from("authRevision"),
} as const;

export function encodeEnabled(enabled: boolean): Buffer {
  return Buffer.from([enabled ? 1 : 0]);
}

export function decodeRevision(bytes: Uint8Array): number {
  return bytes.length === 8 ? readUint64(bytes, 0) : 0;
}

export function withoutRole(user: AuthUser, role: string): AuthUser {
  return { ...user, roles: user.roles.filter((one) => one !== role) };
}

export function encodeUser(user: AuthUser): Uint8Array {
  return User.encode({
    name: Buffer.from(user.name),
    password: Buffer.from(user.passwordHash, "latin1"),
    roles: [...user.roles],
    options: user.hasOptions ? { noPassword: user.noPassword } : undefined,
  }).finish();
}

export function decodeUser(bytes: Uint8Array): AuthUser {
  const { name, password, roles, options } = User.decode(bytes);
  return {
    name: Buffer.from(name).toString(),
    passwordHash: Buffer.from(password).toString("latin1"),
    roles,
    noPassword: options?.noPassword ?? false,
    hasOptions: options !== undefined,
  };
}

export function encodeRole(role: AuthRole): Uint8Array {
  return Role.encode({
    name: Buffer.from(role.name),
    keyPermission: [...role.permissions],
  }).finish();
}

/** Decodes a role. The keys of its permissions are views of `bytes`. */
export function decodeRole(bytes: Uint8Array): AuthRole {
  const { name, keyPermission } = Role.decode(bytes);
  return { name: Buffer.from(name).toString(), permissions: keyPermission };
}

/** Compares names by their UTF-8 bytes, as Go compares strings. */
export function compareNames(a: string, b: string): number {
  if (a === b) return 0;
  // UTF-16 order differs from UTF-8 order only for strings that contain surrogate pairs.
  if (surrogatePattern.test(a) || surrogatePattern.test(b))
    return Buffer.compare(Buffer.from(a), Buffer.from(b));
  return a < b ? -1 : 1;
}

const surrogatePattern = /[\ud800-\udfff]/;
