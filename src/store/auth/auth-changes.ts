// Applies the committed commands that change users and roles, with the checks in the same order as
// etcd. A function that returns an error has changed nothing. The caller is responsible for
// checking that the request is authorized.

import type { Steps } from "../../base/async/steps.ts";
import { compareBytes, equalBytes } from "../../base/bytes.ts";
import { partitionPoint } from "../../base/collections/sorted-keys.ts";
import { Status } from "../../base/status.ts";
import { type EtcdError, EtcdErrors } from "../../wire/errors.ts";
import type { Permission } from "../../wire/generated/auth.ts";
import type {
  AuthRoleAddRequest,
  AuthRoleDeleteRequest,
  AuthRoleGrantPermissionRequest,
  AuthRoleRevokePermissionRequest,
  AuthUserAddRequest,
  AuthUserChangePasswordRequest,
  AuthUserDeleteRequest,
  AuthUserGrantRoleRequest,
  AuthUserRevokeRoleRequest,
} from "../../wire/generated/rpc.ts";
import { compareNames, maxNameBytes, withoutRole } from "./auth-rows.ts";
import { type AuthStore, rootUser } from "./auth-store.ts";
import { rootRole } from "./user-permissions.ts";

type ChangeResult = EtcdError | undefined;

/**
 * The error for an invalid password hash. etcd has no dedicated status for it and returns this text
 * with code UNKNOWN.
 */
export const badPasswordHash: EtcdError = Object.freeze({
  code: Status.UNKNOWN,
  message: "auth: authentication failed, password was given for no password user",
});

/**
 * The error for a name that exceeds the backend's key size. etcd has no such check and exits at its
 * own backend's limit.
 */
export const nameTooLong: EtcdError = Object.freeze({
  code: Status.INVALID_ARGUMENT,
  message: `etcdserver: the name is longer than ${maxNameBytes} bytes`,
});

export function enableAuth(store: AuthStore): ChangeResult {
  if (store.enabled) return undefined;
  const root = store.user(rootUser);
  if (root === undefined) return EtcdErrors.rootUserNotFound;
  if (!root.roles.includes(rootRole)) return EtcdErrors.rootRoleNotFound;
  store.setEnabled(true);
  store.changed({ type: "enabled" });
  return undefined;
}

export function disableAuth(store: AuthStore): void {
  if (!store.enabled) return;
  store.setEnabled(false);
  store.bumpRevision();
  store.changed({ type: "disabled" });
}

export function addUser(store: AuthStore, request: AuthUserAddRequest): ChangeResult {
  const { name, options } = request;
  if (name === "") return EtcdErrors.userEmpty;
  if (store.user(name)) return EtcdErrors.userExists;
  if (isTooLong(name)) return nameTooLong;
  const noPassword = options?.noPassword ?? false;
  const passwordHash = noPassword ? "" : decodePasswordHash(request);
  if (passwordHash === undefined) return badPasswordHash;
  store.putUser({ name, passwordHash, roles: [], noPassword, hasOptions: true });
  return finishChange(store, name);
}

export function deleteUser(store: AuthStore, { name }: AuthUserDeleteRequest): ChangeResult {
  if (store.enabled && name === rootUser) return EtcdErrors.invalidAuthMgmt;
  if (!store.user(name)) return EtcdErrors.userNotFound;
  store.deleteUser(name);
  store.bumpRevision();
  store.changed({ type: "userDeleted", user: name });
  return undefined;
}

export function changePassword(
  store: AuthStore,
  request: AuthUserChangePasswordRequest,
): ChangeResult {
  const user = store.user(request.name);
  if (!user) return EtcdErrors.userNotFound;
  const passwordHash = user.noPassword ? "" : decodePasswordHash(request);
  if (passwordHash === undefined) return badPasswordHash;
  store.putUser({ ...user, passwordHash });
  store.bumpRevision();
  store.changed({ type: "passwordChanged", user: user.name });
  return undefined;
}

export function grantRole(store: AuthStore, request: AuthUserGrantRoleRequest): ChangeResult {
  const user = store.user(request.user);
  if (!user) return EtcdErrors.userNotFound;
  const { role } = request;
  if (role !== rootRole && !store.role(role)) return EtcdErrors.roleNotFound;
  if (user.roles.includes(role)) return undefined;
  store.putUser({ ...user, roles: [...user.roles, role].sort(compareNames) });
  return finishChange(store, user.name);
}

export function revokeRole(store: AuthStore, request: AuthUserRevokeRoleRequest): ChangeResult {
  const { name, role } = request;
  if (store.enabled && name === rootUser && role === rootRole) return EtcdErrors.invalidAuthMgmt;
  const user = store.user(name);
  if (!user) return EtcdErrors.userNotFound;
  if (!user.roles.includes(role)) return EtcdErrors.roleNotGranted;
  store.putUser(withoutRole(user, role));
  return finishChange(store, name);
}

export function addRole(store: AuthStore, { name }: AuthRoleAddRequest): ChangeResult {
  if (name === "") return EtcdErrors.roleEmpty;
  if (store.role(name)) return EtcdErrors.roleExists;
  if (isTooLong(name)) return nameTooLong;
  store.putRole({ name, permissions: [] });
  return finishChange(store);
}

export function* deleteRole(
  store: AuthStore,
  { role: name }: AuthRoleDeleteRequest,
): Steps<ChangeResult> {
  if (store.enabled && name === rootRole) return EtcdErrors.invalidAuthMgmt;
  if (!store.role(name)) return EtcdErrors.roleNotFound;
  yield* store.deleteRole(name);
  return finishChange(store);
}

export function grantPermission(
  store: AuthStore,
  { name, perm }: AuthRoleGrantPermissionRequest,
): ChangeResult {
  if (!perm) return EtcdErrors.permissionNotGiven;
  if (!isValidRange(perm)) return EtcdErrors.invalidAuthMgmt;
  const role = store.role(name);
  if (!role) return EtcdErrors.roleNotFound;
  const permissions = [...role.permissions];
  const at = partitionPoint(permissions, ({ key }) => compareBytes(key, perm.key) < 0);
  // Like etcd, compare only the first permission with this key. A range that shares its start key
  // with another range can therefore be stored twice.
  const existing = permissions[at];
  if (existing && isSameRange(existing, perm)) {
    permissions[at] = { ...existing, permType: perm.permType };
  } else {
    let insertAt = at;
    while (insertAt < permissions.length && isSameKey(permissions[insertAt], perm)) insertAt++;
    permissions.splice(insertAt, 0, clonePermission(perm));
  }
  store.putRole({ name, permissions });
  return finishChange(store);
}

export function revokePermission(
  store: AuthStore,
  { role: name, key, rangeEnd }: AuthRoleRevokePermissionRequest,
): ChangeResult {
  const role = store.role(name);
  if (!role) return EtcdErrors.roleNotFound;
  const permissions = role.permissions.filter((one) => !isSameRange(one, { key, rangeEnd }));
  if (permissions.length === role.permissions.length) return EtcdErrors.permissionNotGranted;
  store.putRole({ name, permissions });
  return finishChange(store);
}

function finishChange(store: AuthStore, user?: string): undefined {
  store.bumpRevision();
  store.changed(user === undefined ? { type: "other" } : { type: "other", user });
}

/**
 * Decodes the base64 password hash in a request. Returns undefined if the hash is invalid or if the
 * request carries only a plaintext password. Only members older than etcd 3.5 propose plaintext
 * passwords.
 */
function decodePasswordHash(request: {
  readonly password: string;
  readonly hashedPassword: string;
}) {
  const { password, hashedPassword } = request;
  if (password !== "" && hashedPassword === "") return undefined;
  const text = hashedPassword.replace(/[\r\n]/g, "");
  const isBase64 = text.length % 4 === 0 && /^[A-Za-z0-9+/]*={0,2}$/.test(text);
  return isBase64 ? Buffer.from(text, "base64").toString("latin1") : undefined;
}

function isTooLong(name: string): boolean {
  return Buffer.byteLength(name) > maxNameBytes;
}

/**
 * Copies a permission. A decoded one refers to the buffer of its log entry and would keep the whole
 * entry in memory.
 */
function clonePermission({ permType, key, rangeEnd }: Permission): Permission {
  return { permType, key: Uint8Array.from(key), rangeEnd: Uint8Array.from(rangeEnd) };
}

function isSameKey(a: Permission | undefined, b: Permission): boolean {
  return a !== undefined && equalBytes(a.key, b.key);
}

function isSameRange(a: Pick<Permission, "key" | "rangeEnd">, b: typeof a): boolean {
  return equalBytes(a.key, b.key) && equalBytes(a.rangeEnd, b.rangeEnd);
}

/**
 * Returns whether the permission covers a single key, a non-empty range, or all keys from `key` on.
 */
function isValidRange({ key, rangeEnd }: Permission): boolean {
  if (key.length === 0) return false;
  if (rangeEnd.length === 0 || compareBytes(key, rangeEnd) < 0) return true;
  return rangeEnd.length === 1 && rangeEnd[0] === 0;
}
