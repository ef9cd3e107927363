// Client for the Auth service, which manages users, roles and permissions. Once authentication is
// enabled, the management calls require the root role.

import { inspectable, serializable } from "../base/encoding/printable.ts";
import { insteadOf, Kind } from "../base/options/option-rules.ts";
import {
  type Permission as WirePermission,
  Permission_Type as WireType,
} from "../wire/generated/auth.ts";
import { type CallOptions, clientOptionRules, lookUpChoice } from "./call-options.ts";
import type { Caller } from "./connection/caller.ts";
import { invalidArgument } from "./errors.ts";
import { type KeySelector, toWireRange, type WireRange } from "./kv/key-range.ts";
import { headerOf, type ResponseHeader } from "./kv/results.ts";

/** The access that a permission grants to its keys. */
export type PermissionType = "read" | "write" | "readwrite";

/**
 * A role's access to one key (`rangeEnd` is empty) or to a range. A `rangeEnd` of a single zero
 * byte extends the range to the end of the key space.
 */
export interface Permission extends WireRange {
  /** The access that a permission grants to its keys. */
  readonly type: PermissionType;
}

/** The result of `Auth.status`. */
export interface AuthStatus {
  /** The member that responded, and the store's revision at that time. */
  readonly header: ResponseHeader;
  /** True if the cluster requires clients to authenticate. */
  readonly enabled: boolean;
  /** Increases with every change to users, roles or permissions. */
  readonly authRevision: number;
}

/** The result of `Auth.userGet`. */
export interface UserRoles {
  /** The member that responded, and the store's revision at that time. */
  readonly header: ResponseHeader;
  /** The names of the roles that the user has been granted. */
  readonly roles: readonly string[];
}

/** The result of `Auth.userList`. */
export interface UserList {
  /** The member that responded, and the store's revision at that time. */
  readonly header: ResponseHeader;
  /** The names of all users. */
  readonly users: readonly string[];
}

/** The result of `Auth.roleGet`. */
export interface RolePermissions {
  /** The member that responded, and the store's revision at that time. */
  readonly header: ResponseHeader;
  /** The keys and ranges that the role may access. */
  readonly permissions: readonly Permission[];
}

/** The result of `Auth.roleList`. */
export interface RoleList {
  /** The member that responded, and the store's revision at that time. */
  readonly header: ResponseHeader;
  /** The names of all roles. */
  readonly roles: readonly string[];
}

/**
 * A new user's password. A user with `noPassword` can authenticate only with a client certificate
 * that bears the user's name.
 */
export type NewUser =
  | {
      /** The password in plain text. The server stores only its hash. */
      readonly password: string;
    }
  | {
      /** Creates a user who cannot log in with a password. */
      readonly noPassword: true;
    };

const wireTypes = {
  read: WireType.READ,
  write: WireType.WRITE,
  readwrite: WireType.READWRITE,
} as const satisfies Record<PermissionType, number>;

const newUserRules = clientOptionRules(
  "a new user",
  {
    password: Kind.secret,
    noPassword: Kind.boolean,
  },
  { pass: insteadOf("password") },
);

/**
 * Manages users, roles and permissions, as `client.auth`. Once authentication is enabled, changes
 * require the root role.
 */
export class Auth {
  readonly #caller: Caller;
  readonly #stubs: Caller["transport"]["auth"];

  /** @internal */
  constructor(caller: Caller) {
    this.#caller = caller;
    this.#stubs = caller.transport.auth;
  }

  /** Enables authentication. A user "root" with the role "root" must already exist. */
  enable(options: CallOptions = {}): Promise<ResponseHeader> {
    return this.#caller.write(this.#stubs.authEnable, {}, options).then(headerOf);
  }

  /** Disables authentication, so that every client has full access. Users and roles are kept. */
  disable(options: CallOptions = {}): Promise<ResponseHeader> {
    return this.#caller.write(this.#stubs.authDisable, {}, options).then(headerOf);
  }

  /** Reports whether authentication is enabled. */
  async status(options: CallOptions = {}): Promise<AuthStatus> {
    const response = await this.#caller.read(this.#stubs.authStatus, {}, options);
    const { enabled, authRevision } = response;
    return { header: headerOf(response), enabled, authRevision };
  }

  /**
   * Logs in and returns a token for `CallOptions.token`. A client created with the `auth` option
   * logs in automatically.
   */
  async authenticate(name: string, password: string, options: CallOptions = {}): Promise<string> {
    const response = await this.#caller.read(
      this.#stubs.authenticate,
      { name, password },
      { ...options, token: options.token ?? "" },
    );
    return response.token;
  }

  /** Creates a user without roles. Rejects with the reason "userExists" if the name is taken. */
  async userAdd(name: string, user: NewUser, options: CallOptions = {}): Promise<ResponseHeader> {
    newUserRules.read(user);
    if (!user || typeof user === "number") {
      throw invalidArgument(
        "Cannot add a user without options: call userAdd(name, { password }), or pass { noPassword: true }",
      );
    }
    const noPassword = "noPassword" in user && Boolean(user.noPassword);
    const password = "password" in user ? user.password : "";
    const request = { name, password, options: { noPassword } };
    return this.#caller.write(this.#stubs.userAdd, request, options).then(headerOf);
  }

  /** Deletes a user. Rejects with the reason "userNotFound" if there is none. */
  userDelete(name: string, options: CallOptions = {}): Promise<ResponseHeader> {
    return this.#caller.write(this.#stubs.userDelete, { name }, options).then(headerOf);
  }

  /** Returns the roles of a user. */
  async userGet(name: string, options: CallOptions = {}): Promise<UserRoles> {
    const response = await this.#caller.read(this.#stubs.userGet, { name }, options);
    return { header: headerOf(response), roles: response.roles };
  }

  /** Returns the names of all users. */
  async userList(options: CallOptions = {}): Promise<UserList> {
    const response = await this.#caller.read(this.#stubs.userList, {}, options);
    return { header: headerOf(response), users: response.users };
  }

  /** Changes a user's password and invalidates the tokens that were issued for the old one. */
  userChangePassword(
    name: string,
    password: string,
    options: CallOptions = {},
  ): Promise<ResponseHeader> {
    const request = { name, password };
    return this.#caller.write(this.#stubs.userChangePassword, request, options).then(headerOf);
  }

  /** Gives a user the permissions of a role. */
  userGrantRole(user: string, role: string, options: CallOptions = {}): Promise<ResponseHeader> {
    return this.#caller.write(this.#stubs.userGrantRole, { user, role }, options).then(headerOf);
  }

  /** Takes a role from a user. Rejects with the reason "roleNotGranted" if the user lacks it. */
  userRevokeRole(name: string, role: string, options: CallOptions = {}): Promise<ResponseHeader> {
    return this.#caller.write(this.#stubs.userRevokeRole, { name, role }, options).then(headerOf);
  }

  /**
   * Creates a role without permissions. Rejects with the reason "roleExists" if the name is taken.
   */
  roleAdd(name: string, options: CallOptions = {}): Promise<ResponseHeader> {
    return this.#caller.write(this.#stubs.roleAdd, { name }, options).then(headerOf);
  }

  /** Deletes a role and takes it from all users. */
  roleDelete(role: string, options: CallOptions = {}): Promise<ResponseHeader> {
    return this.#caller.write(this.#stubs.roleDelete, { role }, options).then(headerOf);
  }

  /** Returns the permissions of a role. */
  async roleGet(role: string, options: CallOptions = {}): Promise<RolePermissions> {
    const response = await this.#caller.read(this.#stubs.roleGet, { role }, options);
    return serializable({ header: headerOf(response), permissions: response.perm.map(permission) });
  }

  /** Returns the names of all roles. */
  async roleList(options: CallOptions = {}): Promise<RoleList> {
    const response = await this.#caller.read(this.#stubs.roleList, {}, options);
    return { header: headerOf(response), roles: response.roles };
  }

  /**
   * Grants a role access to a key or range, replacing any earlier permission for the same range.
   */
  async roleGrantPermission(
    name: string,
    type: PermissionType,
    keys: KeySelector | WireRange,
    options: CallOptions = {},
  ): Promise<ResponseHeader> {
    const request = { name, perm: { permType: lookUpChoice(wireTypes, type), ...wireRange(keys) } };
    return this.#caller.write(this.#stubs.roleGrantPermission, request, options).then(headerOf);
  }

  /** Revokes the permission that was granted for exactly this key or range. */
  roleRevokePermission(
    role: string,
    keys: KeySelector | WireRange,
    options: CallOptions = {},
  ): Promise<ResponseHeader> {
    const request = { role, ...wireRange(keys) };
    return this.#caller.write(this.#stubs.roleRevokePermission, request, options).then(headerOf);
  }
}

function wireRange(keys: KeySelector | WireRange): WireRange {
  return isWireRange(keys) ? keys : toWireRange(keys);
}

function isWireRange(keys: KeySelector | WireRange): keys is WireRange {
  return typeof keys === "object" && "rangeEnd" in keys;
}

function permission({ permType, key, rangeEnd }: WirePermission): Permission {
  const type =
    permType === WireType.READ ? "read" : permType === WireType.WRITE ? "write" : "readwrite";
  return inspectable({ type, key, rangeEnd });
}
