// Users, roles, and whether authentication is on: changed by logged commands alone (see auth-changes.ts), so that every
// member decides the same at the same entry. Pure: no clock, no crypto; passwords come as hashes.
// Rows are staged with the command that changes them, so that they are as durable as its data.

import type { Steps } from "../../base/async/steps.ts";
import { type EtcdError, EtcdErrors } from "../../wire/errors.ts";
import { AuthInfo, nobody } from "./auth-info.ts";
import {
  AuthKey,
  type AuthRole,
  type AuthRows,
  type AuthTables,
  type AuthUser,
  compareNames,
  decodeRevision,
  decodeRole,
  decodeUser,
  encodeEnabled,
  encodeRevision,
  encodeRole,
  encodeUser,
  withoutRole,
} from "./auth-rows.ts";
import { endOf, keyText, PermissionCompiler, type UserPermissions } from "./user-permissions.ts";

/** Has to exist, and to have the role of this name, for authentication to be turned on. */
export const rootUser = "root";

/** What a new store begins with. */
const firstRevision = 1;
const usersPerStep = 64;

export interface AuthChange {
  /** "adopted": another database took the place of this one, and anything may have changed. */
  readonly type: "enabled" | "disabled" | "userDeleted" | "passwordChanged" | "adopted" | "other";
  /** Whom it is about, where it is about one. */
  readonly user?: string;
}

export class AuthStore {
  /** Called after each change, in the turn in which it is applied. */
  onChanged: ((change: AuthChange) => void) | undefined;
  /** Called when the cluster has agreed on a simple token for a user, on every member and in the turn of its entry. */
  onTokenAssigned: ((user: string, token: string) => void) | undefined;
  readonly #rows: AuthRows;
  readonly #users = new Map<string, AuthUser>();
  readonly #roles = new Map<string, AuthRole>();
  readonly #compiler = new PermissionCompiler();
  readonly #permissions = new Map<string, UserPermissions>();
  #enabled = false;
  #revision = 0;
  #ownInfo: AuthInfo | undefined;
  /** Another object after each change: what was worked out for an earlier one holds no more. */
  #state: object = {};

  constructor(rows: AuthRows) {
    this.#rows = rows;
  }

  /** What `tables` hold. */
  static open(deps: { readonly rows: AuthRows; readonly tables: AuthTables }): AuthStore {
    const store = new AuthStore(deps.rows);
    store.#load(deps.tables);
    return store;
  }

  /** The users and roles of another database take the place of these. */
  adopt(tables: AuthTables): void {
    this.#load(tables);
    this.onChanged?.({ type: "adopted" });
  }

  get enabled(): boolean {
    return this.#enabled;
  }

  /** Rises with each change of a user or a role, and when authentication is turned off. */
  get revision(): number {
    return this.#revision;
  }

  user(name: string): AuthUser | undefined {
    return this.#users.get(name);
  }

  role(name: string): AuthRole | undefined {
    return this.#roles.get(name);
  }

  /** Who asks, when somebody has made sure that it is `user`. Make one per user and revision, and share it. */
  infoOf(user: string, revision = this.#revision): AuthInfo {
    return new AuthInfo(user, revision);
  }

  /** The member itself, which may do everything; undefined while nobody has to say who asks. */
  get ownInfo(): AuthInfo | undefined {
    if (!this.#enabled) return undefined;
    if (this.#ownInfo?.revision !== this.#revision) {
      this.#ownInfo = new AuthInfo(rootUser, this.#revision);
    }
    return this.#ownInfo;
  }

  /** By name, in byte order. */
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
   * The checks return why not, or undefined. Without an `info` nobody asks, which is fine while authentication
   * is off. One whose revision is old is refused: what it was allowed may have changed since.
   */
  checkPut(info: AuthInfo | undefined, key: Uint8Array): EtcdError | undefined {
    if (!this.#enabled) return undefined;
    return this.checkPutText(info, keyText(key));
  }

  /** As `checkPut`, for a key made by latin1Key. */
  checkPutText(info: AuthInfo = nobody, key: string): EtcdError | undefined {
    if (!this.#enabled) return undefined;
    const refusal = this.#checkInfo(info);
    if (refusal) return refusal;
    const permissions = this.#permissionsOf(info);
    return permissions.isRoot || permissions.writes.hasKey(key)
      ? undefined
      : EtcdErrors.permissionDenied;
  }

  /** Whether one key may be read, made by latin1Key. */
  checkRangeText(info: AuthInfo = nobody, key: string): EtcdError | undefined {
    if (!this.#enabled) return undefined;
    const refusal = this.#checkInfo(info);
    if (refusal) return refusal;
    const permissions = this.#permissionsOf(info);
    return permissions.isRoot || permissions.reads.hasKey(key)
      ? undefined
      : EtcdErrors.permissionDenied;
  }

  /** Whether it is somebody, and nothing has changed since it was made sure who. */
  checkRevision(info: AuthInfo = nobody): EtcdError | undefined {
    return this.#enabled ? this.#checkInfo(info) : undefined;
  }

  /** Whether the keys may be read; an empty `rangeEnd` means one key, one zero byte to the last. */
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

  /** Whether all is allowed, to change users and roles above all. An old revision does not matter. */
  checkAdmin(info: AuthInfo = nobody): EtcdError | undefined {
    if (!this.#enabled) return undefined;
    if (info.user === "") return EtcdErrors.userEmpty;
    const permissions = this.#permissionsOf(info);
    if (!permissions.exists) return EtcdErrors.userNotFound;
    return permissions.isRoot ? undefined : EtcdErrors.permissionDenied;
  }

  /** What a user may do now; the same object until something changes. */
  permissionsOf(info: AuthInfo): UserPermissions {
    return this.#permissionsOf(info);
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

  /** Takes it from its users as well. Nothing shows before the last step. */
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

  raiseRevision(): void {
    this.#revision++;
    this.#rows.stage("auth", AuthKey.revision, encodeRevision(this.#revision));
  }

  /** A command has changed something, and is done. */
  changed(change: AuthChange): void {
    this.#forget();
    this.onChanged?.(change);
  }

  #checkRange(
    info: AuthInfo = nobody,
    key: Uint8Array,
    rangeEnd: Uint8Array,
    kind: "reads" | "writes",
  ): EtcdError | undefined {
    if (!this.#enabled) return undefined;
    const refusal = this.#checkInfo(info);
    if (refusal) return refusal;
    const permissions = this.#permissionsOf(info);
    if (permissions.isRoot) return undefined;
    const ranges = permissions[kind];
    const start = keyText(key);
    const isAllowed =
      rangeEnd.length === 0
        ? ranges.hasKey(start)
        : ranges.hasRange(start, endOf(keyText(rangeEnd)));
    return isAllowed ? undefined : EtcdErrors.permissionDenied;
  }

  #checkInfo(info: AuthInfo): EtcdError | undefined {
    if (info.revision === 0) return EtcdErrors.userEmpty;
    return info.revision < this.#revision ? EtcdErrors.authOldRevision : undefined;
  }

  #permissionsOf(info: AuthInfo): UserPermissions {
    const known = info.permissions;
    if (known !== undefined && known.state === this.#state) return known;
    let permissions = this.#permissions.get(info.user);
    if (permissions === undefined) {
      permissions = this.#compiler.compile(this.#state, this.#users.get(info.user), this.#roles);
      if (permissions.exists) this.#permissions.set(info.user, permissions);
    }
    info.permissions = permissions;
    return permissions;
  }

  #forget(): void {
    this.#state = {};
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
      this.#rows.stage("auth", AuthKey.revision, encodeRevision(firstRevision));
    }
    this.#forget();
  }
}
