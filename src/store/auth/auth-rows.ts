// How users, roles and the store's own facts are written: the rows of etcd's buckets auth, authUsers and authRoles,
// byte for byte.

import { readUint64, writeUint64 } from "../../base/bytes.ts";
import { type Permission, Role, User } from "../../wire/generated/auth.ts";

export type AuthTable = "auth" | "authUsers" | "authRoles";

/** Where rows go: they take effect with the command that is being applied. */
export interface AuthRows {
  stage(table: AuthTable, key: Uint8Array, value: Uint8Array | undefined): void;
}

/** Where rows are read from when a database is opened. The buffers are valid only during the call. */
export interface AuthTables {
  scan(table: AuthTable, range: object, visit: (key: Buffer, value: Buffer) => undefined): void;
}

export interface AuthUser {
  readonly name: string;
  /** As bcrypt writes it; "" without one. */
  readonly passwordHash: string;
  /** Sorted by their bytes. */
  readonly roles: readonly string[];
  /** May only be known by a certificate. */
  readonly noPassword: boolean;
  /** Users of before etcd 3.4 have no options in their row, and keep it so. */
  readonly hasOptions: boolean;
}

export interface AuthRole {
  readonly name: string;
  /** Sorted by key. */
  readonly permissions: readonly Permission[];
}

/** What a table takes as a key. */
export const maxNameBytes = 1978;

export const AuthKey = {
  enabled: Buffer.from("authEnabled"),
  revision: Buffer.from("authRevision"),
} as const;

export function encodeEnabled(enabled: boolean): Buffer {
  return Buffer.from([enabled ? 1 : 0]);
}

export function encodeRevision(revision: number): Buffer {
  const bytes = Buffer.alloc(8);
  writeUint64(bytes, 0, revision);
  return bytes;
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

/** The permissions keep views of `bytes`. */
export function decodeRole(bytes: Uint8Array): AuthRole {
  const { name, keyPermission } = Role.decode(bytes);
  return { name: Buffer.from(name).toString(), permissions: keyPermission };
}

/** The order of Go's strings: by the bytes of their UTF-8. */
export function compareNames(a: string, b: string): number {
  if (a === b) return 0;
  // The order of UTF-16 units is the same but for characters that take two of them.
  if (pairs.test(a) || pairs.test(b)) return Buffer.compare(Buffer.from(a), Buffer.from(b));
  return a < b ? -1 : 1;
}

const pairs = /[\ud800-\udfff]/;
