// The replicated auth state: users, roles and whether authentication is enabled. Only committed
// commands change it (see auth-changes.ts), so all members make the same decision at the same log
// index.
//
// The store is deterministic. It uses no clock or cryptography, and passwords arrive already
// hashed. Rows are staged with the command that changes them, so they are as durable as the rest of
// its writes.

import type { Steps } from "../../base/async/steps.ts";
import { encodeUint64 } from "../../base/bytes.ts";
import { type EtcdError, EtcdErrors } from "../../wire/errors.ts";
import { AuthInfo, anonymous } from "./auth-info.ts";
import {
  AuthKey,
  type AuthRole,
  type AuthRows,
  type AuthTable,
  type AuthTables,
  type AuthUser,
  compareNames,
  decodeRevision,
  decodeRole,
  decodeUser,
  encodeEnabled,
  encodeRole,
  encodeUser,
  withoutRole,
} from "./auth-rows.ts";
import {
  keyText,
  normalizeRangeEnd,
  PermissionCompiler,
  type UserPermissions,
} from "./user-permissions.ts";

/** The user that must exist, and have the root role, before authentication can be enabled. */
export const rootUser = "root";

/** The auth revision of a new store. */
const firstRevision = 1;
const usersPerStep = 64;

export interface AuthChange {
  /** "adopted" means that the database was replaced, so any user or role may have changed. */
  readonly type: "enabled" | "disabled" | "userDeleted" | "passwordChanged" | "adopted" | "other";
  /** The affected user, if the change concerns a single user. */
  readonly user?: string;
}

export class AuthStore {
  /** Called synchronously after each change is applied. */
  onChanged: ((change: AuthChange) => void) | undefined;
  /** Called on every member when it applies the entry that assigns a simple token to a user. */
  onTokenAssigned: ((user: string, token: string) => void) | undefined;
  readonly #subscribers = new Set<() => void>();
  readonly #rows: AuthRows;
  readonly #users = new Map<string, AuthUser>();
  readonly #roles = new Map<string, AuthRole>();
  readonly #compiler = new PermissionCompiler();
  readonly #permissions = new Map<string, UserPermissions>();
  #enabled = false;
  #revision = 0;
  #rootInfo: AuthInfo | undefined;
  /**
   * Replaced by a new object on every change, which invalidates the permissions cached in each
   * AuthInfo.
   */
  #generation: object = {};

  constructor(rows: AuthRows) {
    this.#rows = rows;
  }

  /** Opens a store with the state in `tables`. */
  static open(dependencies: { readonly rows: AuthRows; readonly tables: AuthTables }): AuthStore {
    const store = new AuthStore(dependencies.rows);
    store.#load(dependencies.tables);
    return store;
  }

  /** Replaces the whole state with that of another database, such as a received snapshot. */
  adopt(tables: AuthTables): void {
    this.#load(tables);
    this.changed({ type: "adopted" });
  }

  /**
   * Calls `listener` after each change, until the returned function is called. It runs after
   * `onChanged` and before the next entry is applied.
   */
  subscribe(listener: () => void): () => void {
    this.#subscribers.add(listener);
    return () => void this.#subscribers.delete(listener);
  }

  get enabled(): boolean {
    return this.#enabled;
  }

  /**
   * The auth revision. It increases when a user or role changes and when authentication is
   * disabled.
   */
  get revision(): number {
    return this.#revision;
  }

  user(name: string): AuthUser | undefined {
    return this.#users.get(name);
  }

  role(name: string): AuthRole | undefined {
    return this.#roles.get(name);
  }

  /**
   * Creates the identity of a user that the caller has authenticated. Share one instance per user
   * and revision.
   */
  infoOf(user: string, revision = this.#revision): AuthInfo {
    return new AuthInfo(user, revision);
  }

  /**
   * The root identity that the member uses for its own proposals, or undefined while authentication
   * is disabled.
   */
  get rootInfo(): AuthInfo | undefined {
    if (!this.#enabled) return undefined;
    if (this.#rootInfo?.revision !== this.#revision) {
      this.#rootInfo = new AuthInfo(rootUser, this.#revision);
    }
    return this.#rootInfo;
  }

  /** Returns all users, sorted by name in byte order. */
  users(): AuthUser[] {
    return [...this.#users.values()].sort((a, b) => compareNames(a.name, b.name));
  }

  roles(): AuthRole[] {
    return [...this.#roles.values()].sort((a, b) => compareNames(a.name, b.name));
  }

  hasRole(user: string, role: string): boolean {
    return this.#users.get(user)?.roles.includes(role) ?? false;
  }

  /**
   * Checks permission to write `key`. Like the other checks, it returns the error to report, or
   * undefined if the operation is allowed. While authentication is enabled, it rejects a missing
   * `info` and one with an old revision, because the user's permissions may have changed since
   * then.
   */
  checkPut(info: AuthInfo | undefined, key: Uint8Array): EtcdError | undefined {
    if (!this.#enabled) return undefined;
    return this.checkPutText(info, keyText(key));
  }

  /** Checks permission to write a key that is given as a latin1 string. */
  checkPutText(info: AuthInfo = anonymous, key: string): EtcdError | undefined {
    if (!this.#enabled) return undefined;
    const error = this.#checkInfo(info);
    if (error) return error;
    const permissions = this.permissionsOf(info);
    return permissions.isRoot || permissions.writes.hasKey(key)
      ? undefined
      : EtcdErrors.permissionDenied;
  }

  /** Checks permission to read a single key that is given as a latin1 string. */
  checkRangeText(info: AuthInfo = anonymous, key: string): EtcdError | undefined {
    if (!this.#enabled) return undefined;
    const error = this.#checkInfo(info);
    if (error) return error;
    const permissions = this.permissionsOf(info);
    return permissions.isRoot || permissions.reads.hasKey(key)
      ? undefined
      : EtcdErrors.permissionDenied;
  }

  /**
   * Checks that the caller is authenticated and that the auth revision has not changed since then.
   */
  checkRevision(info: AuthInfo = anonymous): EtcdError | undefined {
    return this.#enabled ? this.#checkInfo(info) : undefined;
  }

  /**
   * Checks permission to read a range. An empty `rangeEnd` means the single key, and "\0" means all
   * keys from `key` on.
   */
  checkRange(
    info: AuthInfo | undefined,
    key: Uint8Array,
    rangeEnd: Uint8Array,
  ): EtcdError | undefined {
    return this.#checkRange(info, key, rangeEnd, "reads");
  }

  checkDeleteRange(
    info: AuthInfo | undefined,
    key: Uint8Array,
    rangeEnd: Uint8Array,
  ): EtcdError | undefined {
    return this.#checkRange(info, key, rangeEnd, "writes");
  }

  /**
   * Checks that the user has the root role. Unlike the other checks, this one accepts an old
   * revision.
   */
  checkAdmin(info: AuthInfo = anonymous): EtcdError | undefined {
    if (!this.#enabled) return undefined;
    if (info.user === "") return EtcdErrors.userEmpty;
    const permissions = this.permissionsOf(info);
    if (!permissions.exists) return EtcdErrors.userNotFound;
    return permissions.isRoot ? undefined : EtcdErrors.permissionDenied;
  }

  /**
   * Returns the user's current permissions. The same object is returned until the auth state
   * changes.
   */
  permissionsOf(info: AuthInfo): UserPermissions {
    const cached = info.permissions;
    if (cached !== undefined && cached.generation === this.#generation) return cached;
    let permissions = this.#permissions.get(info.user);
    if (permissions === undefined) {
      permissions = this.#compiler.compile(
        this.#generation,
        this.#users.get(info.user),
        this.#roles,
      );
      if (permissions.exists) this.#permissions.set(info.user, permissions);
    }
    info.permissions = permissions;
    return permissions;
  }

  /** Captures the present state, and returns a function that yields it as the rows of its tables. */
  captureRows(): () => Iterable<readonly [AuthTable, Uint8Array, Uint8Array]> {
    const [users, roles] = [[...this.#users.values()], [...this.#roles.values()]];
    const [enabled, revision] = [encodeEnabled(this.#enabled), encodeUint64(this.#revision)];
    return function* () {
      yield ["auth", AuthKey.enabled, enabled];
      yield ["auth", AuthKey.revision, revision];
      for (const user of users) yield ["authUsers", Buffer.from(user.name), encodeUser(user)];
      for (const role of roles) yield ["authRoles", Buffer.from(role.name), encodeRole(role)];
    };
  }

  putUser(user: AuthUser): void {
    this.#users.set(user.name, user);
    this.#rows.stage("authUsers", Buffer.from(user.name), encodeUser(user));
  }

  deleteUser(name: string): void {
    this.#users.delete(name);
    this.#rows.stage("authUsers", Buffer.from(name), undefined);
  }

  putRole(role: AuthRole): void {
    this.#roles.set(role.name, role);
    this.#rows.stage("authRoles", Buffer.from(role.name), encodeRole(role));
  }

  /** Deletes a role and removes it from its users. Readers see no change until the last step. */
  *deleteRole(name: string): Steps {
    const changed: AuthUser[] = [];
    for (const holder of this.#users.values()) {
      if (!holder.roles.includes(name)) continue;
      const user = withoutRole(holder, name);
      this.#rows.stage("authUsers", Buffer.from(user.name), encodeUser(user));
      if (changed.push(user) % usersPerStep === 0) yield;
    }
    for (const user of changed) this.#users.set(user.name, user);
    this.#roles.delete(name);
    this.#rows.stage("authRoles", Buffer.from(name), undefined);
  }

  setEnabled(enabled: boolean): void {
    this.#enabled = enabled;
    this.#rows.stage("auth", AuthKey.enabled, encodeEnabled(enabled));
  }

  bumpRevision(): void {
    this.#revision++;
    this.#rows.stage("auth", AuthKey.revision, encodeUint64(this.#revision));
  }

  /**
   * Invalidates cached permissions and notifies the listeners. Call this when a command has finished
   * its changes.
   */
  changed(change: AuthChange): void {
    this.#invalidatePermissions();
    this.onChanged?.(change);
    for (const listener of this.#subscribers) listener();
  }

  #checkRange(
    info: AuthInfo = anonymous,
    key: Uint8Array,
    rangeEnd: Uint8Array,
    kind: "reads" | "writes",
  ): EtcdError | undefined {
    if (!this.#enabled) return undefined;
    const error = this.#checkInfo(info);
    if (error) return error;
    const permissions = this.permissionsOf(info);
    if (permissions.isRoot) return undefined;
    const ranges = permissions[kind];
    const start = keyText(key);
    const isAllowed =
      rangeEnd.length === 0
        ? ranges.hasKey(start)
        : ranges.hasRange(start, normalizeRangeEnd(keyText(rangeEnd)));
    return isAllowed ? undefined : EtcdErrors.permissionDenied;
  }

  #checkInfo(info: AuthInfo): EtcdError | undefined {
    if (info.revision === 0) return EtcdErrors.userEmpty;
    return info.revision < this.#revision ? EtcdErrors.authOldRevision : undefined;
  }

  #invalidatePermissions(): void {
    this.#generation = {};
    this.#permissions.clear();
  }

  #load(tables: AuthTables): void {
    this.#users.clear();
    this.#roles.clear();
    this.#enabled = false;
    this.#revision = 0;
    tables.scan("auth", {}, (key, value) => {
      if (key.equals(AuthKey.enabled)) this.#enabled = value.length === 1 && value[0] === 1;
      else if (key.equals(AuthKey.revision)) this.#revision = decodeRevision(value);
      return undefined;
    });
    tables.scan("authUsers", {}, (_key, value) => {
      const user = decodeUser(value);
      this.#users.set(user.name, user);
      return undefined;
    });
    tables.scan("authRoles", {}, (_key, value) => {
      const role = decodeRole(Uint8Array.from(value));
      this.#roles.set(role.name, role);
      return undefined;
    });
    if (this.#revision === 0) {
      this.#revision = firstRevision;
      this.#rows.stage("auth", AuthKey.revision, encodeUint64(firstRevision));
    }
    this.#invalidatePermissions();
  }
}
